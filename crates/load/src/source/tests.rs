//! Tests what each kind of load sends in overtime.

use workload::{Arrivals, Shape, Spacing, UserStage};

use super::*;

const SECOND: Duration = Duration::from_secs(1);

/// Runs a load of 4 s with 2 s of overtime, whose operations take 100 ms. Returns how many begin in each second.
fn operations_by_second(profile: &Profile, shape: &LoadShape) -> [u32; 7] {
    let load = (profile, Limit::Time(4 * SECOND), Some(shape));
    let mut source = Source::for_load(load, Time::ZERO, 0, 8, Shard::WHOLE).unwrap();
    let mut counts = [0; 7];
    let mut busy = Vec::new();
    for step in 0..70 {
        let now = Time::ZERO + step * SECOND / 10;
        if step == 30 {
            source.set_overtime(now, 2 * SECOND);
        }
        busy.drain(..).for_each(|process| source.freed(process, now));
        source.admit(now);
        while let Some(next) = source.take(now) {
            counts[next.ready.since(Time::ZERO).as_secs() as usize] += 1;
            busy.push(next.process);
        }
    }
    assert!(source.is_over(Time::ZERO + 7 * SECOND));
    counts
}

#[test]
fn an_open_loop_goes_on_at_its_mean_rate() {
    let sent =
        |shape| operations_by_second(&Profile::Open(Arrivals { shape, spacing: Spacing::Even }), &LoadShape::default());
    assert_eq!(sent(Shape::Constant { rate: 8.0 }), [8, 8, 8, 8, 8, 8, 0]);
    assert_eq!(sent(Shape::from_targets([(16.0, 2 * SECOND), (0.0, 2 * SECOND)])), [4, 12, 12, 4, 8, 8, 0]);
    assert_eq!(sent(Shape::from_targets([(16.0, 4 * SECOND)])), [2, 6, 10, 14, 8, 8, 0]);
    assert_eq!(sent(Shape::Listed([0.0, 0.1, 0.2, 2.5].into())), [3, 0, 1, 0, 1, 1, 0]);
}

#[test]
fn a_closed_loop_goes_on_with_its_mean_number_of_users() {
    let in_overtime = |stages: &[(usize, u32)]| {
        let stages = stages.iter().map(|(users, seconds)| UserStage::new(*users, *seconds * SECOND)).collect();
        let profile = Profile::Closed { processes: 4, think: Duration::ZERO };
        operations_by_second(&profile, &LoadShape { stages, ..LoadShape::default() })[4..].to_vec()
    };
    assert_eq!(in_overtime(&[]), [40, 40, 0]);
    assert_eq!(in_overtime(&[(4, 2), (0, 2)]), [20, 20, 0]);
    assert_eq!(in_overtime(&[(4, 4)]), [20, 20, 0]);
    assert_eq!(in_overtime(&[(4, 0)]), [40, 40, 0]);
}
