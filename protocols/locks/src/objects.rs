//! Maps the workloads' objects to the lock service's file system: a register is a file, and a set
//! is a directory with one file per element. Guarded files need a session; see
//! [`Client`](crate::Client).

use base::Bytes;
use history::{Answer, Completion, Datum, ErrorKind, Function, Invocation, NIL, Request};
use proto::padding::binary;
use proto::{Access, Service};

use crate::command::{Command, Condition, Query, Reply};
use crate::service::LockService;

impl Service for LockService {
    fn access(request: &Request) -> Access {
        let path = format!("/files/{}", request.key);
        if !request.function.is_mutation() {
            return Access::Query(Query::Read(path).encode());
        }
        let condition = match request.function {
            Function::Cas => Condition::Holds(request.expected),
            _ => Condition::None,
        };
        write(path, binary::value(request).into(), condition)
    }

    fn completion(_request: &Request, reply: &Bytes) -> Completion {
        match Reply::decode(reply) {
            Ok(Reply::Done | Reply::Missing) => Completion::ok(NIL),
            Ok(Reply::Content(content)) => binary::read(&content).completion,
            Ok(Reply::Refused) => Completion::fail(ErrorKind::Precondition),
            _ => Completion::info(ErrorKind::Malformed),
        }
    }

    fn access_to(invocation: &Invocation) -> Option<Access> {
        if invocation.is_plain() {
            return Some(Self::access(&invocation.request));
        }
        let directory = format!("/sets/{}", invocation.request.key);
        let path = format!("{directory}/{}", name_of(&invocation.value()));
        match (invocation.object, invocation.request.function) {
            ("set", Function::Add) => Some(write(path, Bytes::new(), Condition::None)),
            ("set", Function::Remove) => Some(Access::Command(Command::Remove { path }.encode())),
            ("set", Function::Contains) => Some(Access::Query(Query::Read(path).encode())),
            ("set", Function::Read) => Some(Access::Query(Query::List(directory).encode())),
            _ => None,
        }
    }

    fn answer(invocation: &Invocation, reply: &Bytes) -> Answer {
        if invocation.is_plain() {
            return match Reply::decode(reply) {
                Ok(Reply::Content(content)) => binary::read(&content),
                _ => Self::completion(&invocation.request, reply).into(),
            };
        }
        match (invocation.request.function, Reply::decode(reply)) {
            (Function::Contains, Ok(Reply::Content(_))) => Answer::ok(1i64),
            (Function::Contains, Ok(Reply::Missing)) => Answer::ok(0i64),
            // Removing an absent element succeeds.
            (Function::Add, Ok(Reply::Done)) | (Function::Remove, Ok(Reply::Done | Reply::Refused)) => {
                Answer::ok(Datum::Nil)
            }
            (Function::Read, Ok(Reply::Names(names))) => {
                let elements: Option<Vec<Datum>> = names.iter().map(|name| element_of(name)).collect();
                elements
                    .map_or_else(|| Completion::info(ErrorKind::Malformed).into(), |all| Answer::ok(Datum::list(all)))
            }
            _ => Completion::info(ErrorKind::Malformed).into(),
        }
    }
}

fn write(path: String, content: Bytes, condition: Condition) -> Access {
    Access::Command(Command::Write { path, content, condition, ephemeral: None }.encode())
}

/// An element as the name of a file: its JSON without slashes.
fn name_of(element: &Datum) -> String {
    element.to_string().replace('%', "%25").replace('/', "%2F")
}

fn element_of(name: &str) -> Option<Datum> {
    Datum::parse(&name.replace("%2F", "/").replace("%25", "%")).ok()
}

#[cfg(test)]
mod tests {
    use proto::StateMachine;

    use super::*;

    fn execute(service: &mut LockService, invocation: &Invocation) -> Answer {
        let reply = match LockService::access_to(invocation).expect("it is served") {
            Access::Command(command) => service.apply(&command),
            Access::Query(query) => service.query(&query),
        };
        LockService::answer(invocation, &reply)
    }

    #[test]
    fn files_are_registers_and_directories_are_sets() {
        let service = &mut LockService::default();
        let plain = [
            (Request::read(3), Completion::ok(NIL)),
            (Request { size: 100, ..Request::write(3, 7) }, Completion::ok(NIL)),
            (Request::cas(3, 6, 8), Completion::fail(ErrorKind::Precondition)),
            (Request::cas(3, 7, 8), Completion::ok(NIL)),
            (Request::read(3), Completion::ok(8)),
            (Request::cas(4, NIL, 1), Completion::ok(NIL)),
        ];
        for (request, expected) in plain {
            assert_eq!(execute(service, &request.into()).completion, expected, "{request:?}");
        }
        use Function::{Add, Contains, Read, Remove};
        let of_sets = [
            (Read, "null", "[]"),
            (Add, "7", "null"),
            (Add, r#""a/b%2F""#, "null"),
            (Contains, "7", "1"),
            (Read, "null", r#"["a/b%2F",7]"#),
            (Remove, "7", "null"),
            (Remove, "7", "null"),
            (Contains, "7", "0"),
        ];
        for (function, value, expected) in of_sets {
            let invocation = Invocation::new("set", function, 0, Datum::parse(value).expect(value));
            assert_eq!(execute(service, &invocation).value().to_string(), expected, "{function} {value}");
        }
        assert!(LockService::access_to(&Invocation::new("queue", Function::Enqueue, 0, 1i64)).is_none());
    }
}
