//! The lines that control the toxics in a container's helper.

use serde::{Deserialize, Serialize};

use super::toxic_relay::{AddressedToxic, ToxicRelay};

/// The log prefix that gives a packet to the relay. Lines for the relay start with it too.
pub const TOXIC_PREFIX: &str = "toxic";

/// The mark of the relay's packets. It is above those of all faults.
pub const TOXIC_MARK: u32 = super::DISCARD_MARK + 0xff_ffff;

/// A request to the relay in a helper.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum ToxicRequest {
    /// Starts the toxic of a fault.
    Begin(u32, AddressedToxic),
    /// Ends it. The answer is the count for its evidence.
    End(u32),
    /// The answer is 0 once the relay needs no more packets.
    IsBusy,
}

impl ToxicRequest {
    /// The line for the helper, which answers with a number.
    pub fn to_line(&self) -> String {
        format!("{TOXIC_PREFIX} {}", serde_json::json!(self))
    }

    pub(super) fn apply(self, relay: &mut ToxicRelay) -> u64 {
        match self {
            ToxicRequest::Begin(fault, toxic) => {
                relay.begin(fault, toxic);
                0
            }
            ToxicRequest::End(fault) => relay.end(fault, None).unwrap_or(0),
            ToxicRequest::IsBusy => u64::from(!relay.is_idle()),
        }
    }
}
