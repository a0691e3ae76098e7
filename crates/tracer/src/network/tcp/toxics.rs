//! Toxics sit between the application and the send buffer. So the data that they hold takes no room
//! in TCP's window, as if a proxy had read it.

use std::collections::VecDeque;

use base::Time;
use fault::{StreamItem, ToxicChain};

use crate::time::NEVER;

#[derive(Default)]
pub(crate) struct SenderToxics {
    pub chain: ToxicChain,
    /// A close or a reset that the network has yet to carry out.
    pub cut: Option<StreamItem>,
    /// What the application has written since the last flush.
    pub(super) written: Vec<u8>,
    /// The application's end of the stream has entered the chain.
    has_end_entered: bool,
    /// An end has left the chain, so a FIN follows the send buffer.
    pub(super) has_ended: bool,
}

impl SenderToxics {
    /// Moves what is due to the send buffer.
    pub(super) fn flush(&mut self, now: Time, is_closing: bool, unsent: &mut VecDeque<u8>) {
        if !self.written.is_empty() {
            self.chain.push(now, StreamItem::Data(std::mem::take(&mut self.written)));
        }
        if is_closing && !std::mem::replace(&mut self.has_end_entered, true) {
            self.chain.push(now, StreamItem::End);
        }
        while let Some(item) = self.chain.pop(now) {
            match item {
                StreamItem::Reset => self.cut = Some(item),
                _ if self.has_ended => {}
                StreamItem::Data(bytes) => unsent.extend(bytes),
                StreamItem::End => self.has_ended = true,
                close => {
                    self.has_ended = true;
                    self.cut.get_or_insert(close);
                }
            }
        }
    }

    pub(super) fn deadline(&self) -> i64 {
        self.chain.next_due().and_then(|due| i64::try_from(due.nanos()).ok()).unwrap_or(NEVER)
    }
}
