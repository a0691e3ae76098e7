//! Advice on what a run finds beside the anomalies of its history.

use super::Advice;
use crate::FindingKind::*;

pub(super) const ADVICE: &[Advice] = &[
    Advice {
        kinds: &[NoRecovery],
        causes: "A connection pool keeps dead connections, a call has no timeout, or a worker has died and nothing \
                 starts it again. If it fails only under load, retries or stale requests keep it overloaded.",
        next: "Read the first error that the nodes logged after the fault. If the system is only slow to recover, \
               and you accept that, raise `recovery.timeout`.",
    },
    Advice {
        kinds: &[UnreadableKey],
        causes: "A crash has left the key's record half written, or its lock or its shard has no owner any more.",
        next: "Look for the error of the read in the logs, and for the last write of this key on the timeline.",
    },
    Advice {
        kinds: &[ReplicasDiffer],
        causes: "A replica missed writes while it was down or cut off, and nothing repairs it. Or an old leader has \
                 kept writes that the others dropped.",
        next: "Filter the timeline by one of the keys, and see which fault overlaps its last write. If repair takes \
               longer by design, raise `recovery.timeout`.",
    },
    Advice {
        kinds: &[LogsDiverge],
        causes: "An old leader has stored entries under a newer term, a follower has kept entries that never \
                 committed, or a node has lost entries that it had acknowledged.",
        next: "Read what the nodes logged around the last change of leader before that index. Make sure that \
               `system.replica.log` lists only committed entries.",
    },
    Advice {
        kinds: &[ReplicaLags],
        causes: "The leader keeps sending something that the node refuses, such as one snapshot, or has stopped \
                 sending to it.",
        next: "Read the logs of that node and of the leader. If a catch-up takes longer by design, raise \
               `recovery.timeout`.",
    },
    Advice {
        kinds: &[RecoveryNotShown],
        causes: "The test data is used up, the system refuses the request for a reason of its own, or this machine's \
                 disk is full.",
        next: "Run the plan without its faults. If the probe fails there too, correct the plan or its data.",
    },
    Advice {
        kinds: &[LoadEndsInFailures],
        causes: "The last fault ended shortly before the load did, the system has not recovered, or it is overloaded.",
        next: "Make `phases.load` longer, so that requests are sent well after the last fault.",
    },
    Advice {
        kinds: &[FinalReadsFailed],
        causes: "The system was still recovering, or a read of all the data takes longer than the client waits.",
        next: "Read the error. Raise `recovery.timeout` for a slow recovery, and `client.timeout` for a slow read.",
    },
    Advice {
        kinds: &[ReplicasNotCompared],
        causes: "The plan's way to read one node's copy fails, or looks in the wrong place.",
        next: "Read the error in the report, and try that read by hand against one node.",
    },
    Advice {
        kinds: &[NodeServesNoReads],
        causes: "The node has not rejoined its cluster, or it is a standby that never answers clients.",
        next: "Read its log. If one serving node is all that you expect, set `recovery.nodes = \"any\"`.",
    },
    Advice {
        kinds: &[FailedTest],
        causes: "The application mishandles a fault, or the test expects every request to succeed while a service is \
                 down.",
        next: "Read the test's output, and find its run on the timeline. If it may fail while a fault lasts, give it \
               `may_fail = true`; it must still pass afterwards.",
    },
    Advice {
        kinds: &[TestNotRun],
        causes: "The run ended before the test's turn, or the test's service was down all the time.",
        next: "Deal with the other findings first. Then check the test's `when` and `service`, and the length of \
               `phases.load`.",
    },
    Advice {
        kinds: &[TestNotPassed],
        causes: "The program is not installed where the command runs, or every run of it met a fault.",
        next: "Read the command's output in the run folder, and run the plan once without faults.",
    },
    Advice {
        kinds: &[TestsMetNoFault],
        causes: "The tests had finished before the first fault began.",
        next: "Let a test repeat with `when = \"during\"`, or start the faults earlier.",
    },
    Advice {
        kinds: &[TestsShowNoRecovery],
        causes: "The tests ran only once, or only before and during the faults.",
        next: "Add a test with `when = \"after\"`, or let one repeat.",
    },
    Advice {
        kinds: &[FailedChecks],
        causes: "The script has checks but no threshold, so k6 exits with 0 whatever they find.",
        next: "Give the script a threshold on `checks`. If they may fail during a fault, set `may_fail = true`.",
    },
    Advice {
        kinds: &[FailedAssertion],
        causes: "The program has reached a state that its authors ruled out, often in code that runs only after a \
                 fault.",
        next: "Look for the message in your source. The timeline shows which fault came before it.",
    },
    Advice {
        kinds: &[LogMatch],
        causes: "The program reports a real error, or the pattern also matches a harmless line.",
        next: "Read the quoted line and those before it. If it is harmless, make the pattern narrower.",
    },
    Advice {
        kinds: &[DataRejected],
        causes: "A crash has left files that contradict each other. Or the command expects a clean shutdown, and \
                 does not recover the data first.",
        next: "Read the command's output, and see whether it passes in a run without faults.",
    },
    Advice {
        kinds: &[MissingAssertions],
        causes: "A program's file of assertions is incomplete or could not be read.",
        next: "The report says which file and why. Correct that, and run the plan again.",
    },
    Advice {
        kinds: &[MissingLog],
        causes: "assize did not start this node, or could not fetch its output.",
        next: "Let the plan start the node, or remove `check.log_patterns` and search the logs where they are.",
    },
    Advice {
        kinds: &[DataNotChecked],
        causes: "The program is not installed on this machine, or the data is too large for its time limit.",
        next: "Run the command by hand, or raise `check.command_timeout`.",
    },
    Advice {
        kinds: &[NodeExit],
        causes: "An error is not handled, such as a refused connection. Just after a restart, the program usually \
                 cannot read what the crash has left.",
        next: "Read the end of its log, and see on the timeline which fault came last.",
    },
    Advice {
        kinds: &[ProcessCrash],
        causes: "Error handling or recovery uses memory that is freed, or trusts a damaged file.",
        next: "Read the stack. In virtual time, `assize replay RUN --until TIME --core` writes core files for gdb.",
    },
    Advice {
        kinds: &[Panic],
        causes: "An assumption of the program does not hold after a fault, or threads race.",
        next: "Open the log at the quoted line, where the stack names the place in the source.",
    },
    Advice {
        kinds: &[Livelock],
        causes: "A loop retries without a pause, or keeps polling a socket that is closed.",
        next: "Look at the busiest thread in the evidence. If it does useful work, raise `virtual.max_calls`.",
    },
    Advice {
        kinds: &[FailedRestart],
        causes: "The first start creates its files in several steps, and the next start takes half of them for a \
                 complete set.",
        next: "Read the log of the second start. The usual correction is to create the data under another name, and \
               rename it at the end.",
    },
    Advice {
        kinds: &[ProtocolViolation],
        causes: "The node prints something other than messages to its standard output, or its replies lack a field.",
        next: "Compare the quoted message with the protocol. Write logs to standard error.",
    },
    Advice {
        kinds: &[DiskFull],
        causes: "Earlier runs or the nodes' data have filled the disk.",
        next: "Remove old runs with `assize clean --keep N`, or choose another disk with `--runs`.",
    },
    Advice {
        kinds: &[DamageDetected],
        causes: "A checksum has shown the damage. To stop is safer than to serve or replicate wrong data.",
        next: "Check that its message names the damage, so that an operator knows to replace the node. If it \
               does not, run the plan with `kill` in place of the damage: a stop that comes again is a bug.",
    },
    Advice {
        kinds: &[StopTimeout],
        causes: "A shell does not pass the signal on, process 1 of a container has no handler for it, or the \
                 program waits for idle connections.",
        next: "Start the program with `exec` and handle the signal, or raise `stop_grace_period` or `grace`.",
    },
    Advice {
        kinds: &[MemoryKill],
        causes: "The fault took more than the node's cached files, and the machine has no swap for the rest.",
        next: "That tests the node's recovery from a crash. To make it slow instead, lower the fault's `loss`.",
    },
    Advice {
        kinds: &[LostInPlannedChange],
        causes: "A server stops on SIGTERM while its Service still sends it connections, or ignores SIGTERM and is \
                 killed. Or a new pod counts as ready before it serves.",
        next: "Make the change that the finding suggests: a `preStop` hook, a handler for SIGTERM, or a readiness probe.",
    },
    Advice {
        kinds: &[Exception],
        causes: "A request failed during a fault, which is often as it should be.",
        next: "Check that it stops after the fault. To fail the run on it, add it to `check.log_patterns`.",
    },
    Advice {
        kinds: &[NodeDown],
        causes: "The run was interrupted during a fault, or the node got the same signal as assize.",
        next: "Let the run finish. If the node ends by itself then, that is reported as a failure.",
    },
    Advice {
        kinds: &[ModelViolated],
        causes: "The system has a bug, or with these settings it promises less than the plan asks for.",
        next: "Read the first anomaly, and compare `objectives.model` with what the system's manual promises.",
    },
    Advice {
        kinds: &[MalformedAnswers],
        causes: "The plan looks for the value in the wrong place of the answer, or an error page came with status \
                 200.",
        next: "`assize try PLAN` prints each answer and how it was understood.",
    },
    Advice {
        kinds: &[NothingRead],
        causes: "Reads and writes name different keys, tables or paths, or the plan looks for the value in the wrong \
                 field.",
        next: "Run `assize try PLAN`, and check that the read returns what the write has sent.",
    },
    Advice {
        kinds: &[OldData],
        causes: "The nodes keep their files in a fixed folder, or the system was running before.",
        next: "Pass `{dir}` to each node as its data folder, or remove the data in `fixture.setup`.",
    },
    Advice {
        kinds: &[ModelFailed],
        causes: "The model meets operations in orders that its author did not expect, or uses something beside its \
                 own state: a clock, random numbers, a global or class variable.",
        next: "Correct it, and check the same history again with `assize check RUN --model FILE`.",
    },
    Advice {
        kinds: &[UncheckedOutcomes],
        causes: "A client library reports the system's refusal as an exception, or the system is overloaded.",
        next: "Catch the exception, and raise `Refused` if the system says no, or `Fail` if the call had no effect. \
               After timeouts, lower `load.rate`.",
    },
    Advice {
        kinds: &[MissingKey],
        causes: "The request, command or statement lacks `{key}`, or an operation of a script does not use `c.key`.",
        next: "Put the key where it belongs. If the system has only one, set `workload.keys = 1`.",
    },
    Advice {
        kinds: &[NeverOk],
        causes: "The request has a wrong path or lacks credentials, or the plan does not count its status as a \
                 success.",
        next: "`assize try PLAN` prints the request and its answer.",
    },
    Advice {
        kinds: &[CheckerBug],
        causes: "This is a bug in assize, and says nothing about your system.",
        next: "Report it, with the history that `assize export RUN` prints.",
    },
    Advice {
        kinds: &[ModelUndecided],
        causes: "Many operations on one key overlap or have no known outcome, which leaves too many orders to try.",
        next: "Give the checker more time with `assize check RUN --time-limit 10m`, or spread the load over more \
               keys.",
    },
    Advice {
        kinds: &[UnprovenFault],
        causes: "Nothing used the link, file or function while the fault lasted, or the fault names the wrong one.",
        next: "Check its target, and let it last longer. If it need not meet anything, give it `optional = true`.",
    },
    Advice {
        kinds: &[NotTested],
        causes: "This machine, the testbed or the time that was given did not allow it.",
        next: "Change what the finding names. If the test may pass without it, add it to `untested` in the plan.",
    },
    Advice {
        kinds: &[UntestedFault],
        causes: "The fault fell between two requests, or after the last one.",
        next: "Move the fault into the load, let it last longer, or raise `load.rate`.",
    },
    Advice {
        kinds: &[SlowRecovery],
        causes: "Clients back off for long, a queue of requests has built up, or the load ended soon after the \
                 fault.",
        next: "Make `phases.load` longer, and see in the chart whether the rate comes back.",
    },
    Advice {
        kinds: &[NoFailover],
        causes: "The fault is shorter than the time in which the system notices a dead leader, or too few nodes were \
                 left to elect one.",
        next: "Let the fault last longer, and read what the other nodes logged meanwhile.",
    },
    Advice {
        kinds: &[FailedStep],
        causes: "The endpoint is broken, or the step uses a token or id that an earlier step did not extract \
                 correctly.",
        next: "`assize try PLAN` prints each step's request and answer.",
    },
    Advice {
        kinds: &[UntestedStep],
        causes: "An earlier step always fails, the server refuses the credentials, or the load is shorter than one \
                 pass through the scenario.",
        next: "Run `assize try PLAN`. If all steps work there, make `phases.load` longer.",
    },
    Advice {
        kinds: &[OnlyRedirects],
        causes: "The server redirects to HTTPS, to a login page, or to the same path with a slash at its end.",
        next: "Send the requests to the address in the `Location` header, or log in first. If the redirect \
               is the right answer, expect its status, with `check.status` or `--expect-status`.",
    },
    Advice {
        kinds: &[DivertedSteps],
        causes: "The users are not logged in, or the application shows a page for maintenance.",
        next: "Log in first; `assize try` shows the page. If it is the right one, check its text, or set \
               `redirects = true`.",
    },
    Advice {
        kinds: &[AdminFailed],
        causes: "The cluster had no leader at that moment, or the operation's command is wrong.",
        next: "Run the plan without faults. If the operation works there, move it away from the fault.",
    },
    Advice {
        kinds: &[AgentFailed],
        causes: "The agent's host was overloaded or lost its connection, or its clock was set.",
        next: "The table of load agents says which one. Check that host, and run again.",
    },
    Advice {
        kinds: &[ObjectiveMissed],
        causes: "The load is beyond the system's capacity, or a fault has cost more time, requests or data than the \
                 objective allows.",
        next: "See in the charts whether it is missed all the time or only around faults. `assize capacity PLAN` \
               finds the highest rate that meets it.",
    },
    Advice {
        kinds: &[ObjectiveUndecided],
        causes: "Other work on the machine has delayed the system or the load generator, or the run is too short for \
                 this figure.",
        next: "Stop other work on the machine, or lower the rate. For a high percentile or a trend, run longer.",
    },
    Advice {
        kinds: &[CutShort],
        causes: "Somebody pressed Ctrl-C, a CI job reached its time limit, or the testbed failed.",
        next: "Run the plan again. After a `kill -9`, `assize clean` removes what the run has left.",
    },
    Advice {
        kinds: &[StoppedEarly],
        causes: "The run ended before the reads that would confirm the violation.",
        next: "Run the same seed with `--set check.stop=never`.",
    },
    Advice {
        kinds: &[CheckFailed],
        causes: "That depends on the check, whose line in the report gives the reason.",
        next: "Read that line, and see whether the check holds in a run without faults.",
    },
    Advice {
        kinds: &[CheckUndecided],
        causes: "The run ended early, or lacks something that the check needs.",
        next: "The check's line in the report says what is missing. Deal with the other findings first.",
    },
    Advice {
        kinds: &[Other],
        causes: "The run folder is from an older or a newer release.",
        next: "Read its evidence, or run the plan again with this release.",
    },
    Advice {
        kinds: &[PreloadDamaged],
        causes: "A compaction, a snapshot or a recovery has dropped old data, or the system evicts keys when its \
                 memory is full.",
        next: "See whether it happens without faults. If so, look at the system's settings for eviction and expiry.",
    },
    Advice {
        kinds: &[LostTasks],
        causes: "A worker acknowledges a task before it has done it, or the broker keeps tasks only in memory.",
        next: "See on the timeline which service failed while the task was in progress. Acknowledge after the work, \
               and make the queue durable.",
    },
    Advice {
        kinds: &[LateTasks],
        causes: "The broker waits long before it gives a dead worker's task to another, or a worker does not \
                 reconnect.",
        next: "Compare the broker's redelivery timeout with `tasks.within`, and read the worker's log after the \
               fault.",
    },
    Advice {
        kinds: &[RepeatedTasks],
        causes: "The task was delivered again because its acknowledgement was lost, which every broker may do.",
        next: "Store the task's id in the same transaction as its effect, and skip ids that are there.",
    },
    Advice {
        kinds: &[TasksUndecided],
        causes: "The list of finished tasks could not be read around the deadline.",
        next: "Check `client.read` with `assize try PLAN`, and look for its errors on the timeline.",
    },
];
