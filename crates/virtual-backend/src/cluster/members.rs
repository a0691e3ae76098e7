//! Makes the calls by which nodes join and leave.

use runner::MemberCaller;
use sut::MemberStep;

use super::VirtualCluster;
use crate::probes::PendingCall;

impl MemberCaller for VirtualCluster<'_> {
    fn begin_member_call(&mut self, step: MemberStep) {
        self.member_call = Some(match self.system.change_member(step, self.site) {
            Ok(call) => PendingCall::new(self, call),
            Err(why) => PendingCall::Done(Err(why)),
        });
    }

    fn poll_member_call(&mut self) -> Option<Result<String, String>> {
        let mut call = self.member_call.take()?;
        let result = call.poll(self);
        self.member_call = result.is_none().then_some(call);
        result
    }
}
