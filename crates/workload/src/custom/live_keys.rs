//! Decides which keys are in use.
//!
//! The cost of a check grows exponentially with the unknown outcomes on one key. So during an outage
//! the load moves to spare keys, and afterwards it returns to the key that has met the fault.

/// A key with so many unknown outcomes is retired. Those in flight may add more.
const MAX_UNKNOWN: u32 = 5;
/// So many unknown outcomes in a row are an outage.
const OUTAGE_LENGTH: u32 = 2;

#[derive(Clone, Copy)]
pub(super) struct KeySettings {
    pub keys: usize,
    /// 0: keys are never retired.
    pub operations_per_key: u64,
}

/// The place of one key in the load.
#[derive(Clone, Default)]
pub(super) struct KeySlot {
    main: Option<LiveKey>,
    spare: Option<LiveKey>,
    unknown_in_a_row: u32,
}

#[derive(Clone, Copy)]
struct LiveKey {
    key: u32,
    sent: u64,
    unknown: u32,
}

impl KeySlot {
    /// The key of the next operation. `None` if that must be a fresh one, and none is ready.
    pub fn next_key(&mut self, settings: KeySettings, fresh: impl FnOnce() -> Option<u32>) -> Option<u32> {
        let retires = settings.operations_per_key > 0;
        let is_outage = retires && self.unknown_in_a_row >= OUTAGE_LENGTH;
        let place = if is_outage { &mut self.spare } else { &mut self.main };
        place.take_if(|live| retires && (live.sent >= settings.operations_per_key || live.unknown >= MAX_UNKNOWN));
        let live = match place {
            Some(live) => live,
            None => place.insert(LiveKey { key: fresh()?, sent: 0, unknown: 0 }),
        };
        live.sent += 1;
        Some(live.key)
    }

    pub fn count_unknown(&mut self, key: u32) {
        self.unknown_in_a_row += 1;
        if let Some(live) = self.main.iter_mut().chain(&mut self.spare).find(|live| live.key == key) {
            live.unknown += 1;
        }
    }

    pub fn count_success(&mut self) {
        self.unknown_in_a_row = 0;
    }
}
