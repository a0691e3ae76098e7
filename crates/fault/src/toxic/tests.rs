use super::ToxicKind::{Bandwidth, Latency, LimitData, ResetPeer, Slicer, SlowClose, Timeout};
use super::*;

const SECOND: Duration = Duration::from_secs(1);
const LATENCY: ToxicKind = Latency { delay: SECOND, jitter: Duration::ZERO };

fn chain_with_data(toxics: &[Arc<ActiveToxic>]) -> ToxicChain {
    let mut chain = ToxicChain::default();
    toxics.iter().for_each(|active| chain.add(Time::ZERO, active, &mut Seed(1).rng()));
    chain.push(Time::ZERO, StreamItem::Data(b"abcd".into()));
    chain
}

fn active(kind: ToxicKind) -> Arc<ActiveToxic> {
    ActiveToxic::new(StreamToxic::new(kind, 0, 1.0))
}

/// All that comes out, with its time in seconds.
fn transcript(mut chain: ToxicChain) -> String {
    let mut words = Vec::new();
    let mut next = Some(Time::ZERO);
    while let Some(now) = next {
        words.extend(std::iter::from_fn(|| chain.pop(now)).map(|item| match item {
            StreamItem::Data(bytes) => format!("{}@{}", bytes.escape_ascii(), now.seconds()),
            end => format!("{end:?}@{}", now.seconds()),
        }));
        next = chain.next_due();
    }
    words.join(" ")
}

#[test]
fn toxics_change_a_stream_in_their_order() {
    for (kinds, expected) in [
        (vec![LATENCY, LATENCY], "abcd@2 End@2"),
        (vec![Bandwidth(20)], "ab@0.1 cd@0.2 End@0.2"),
        (vec![Bandwidth(0)], ""),
        (vec![Slicer { size: 3, variation: 0, delay: SECOND }], "ab@0 cd@1 End@2"),
        (vec![Slicer { size: 0, variation: 0, delay: SECOND }], "a@0 b@1 c@2 d@3 End@4"),
        (vec![LimitData(0)], "Close@0"),
        (vec![LimitData(5)], "abcd@0 End@0"),
        (vec![LimitData(3), SlowClose(SECOND)], "abc@0 Close@1"),
        (vec![Timeout(Duration::ZERO)], "End@0"),
        (vec![ResetPeer(SECOND)], "Reset@1"),
    ] {
        let mut chain = chain_with_data(&Vec::from_iter(kinds.iter().copied().map(active)));
        chain.push(Time::ZERO, StreamItem::End);
        assert_eq!(transcript(chain), expected, "{kinds:?}");
    }
}

#[test]
fn a_removed_toxic_releases_its_data_or_resets() {
    for (kind, expected) in [(LATENCY, "abcd@0"), (Bandwidth(0), "abcd@0"), (Timeout(SECOND), "Reset@0")] {
        let toxics = [active(kind)];
        let mut chain = chain_with_data(&toxics);
        chain.remove(Time::ZERO, &toxics[0]);
        assert_eq!(transcript(chain), expected, "{kind:?}");
        assert_eq!(toxics[0].hits(), 1);
    }
}
