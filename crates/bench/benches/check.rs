//! Benchmarks the linearizability checkers on in-memory histories, on one thread: `cargo bench -p
//! assize-bench --bench check`.

use std::time::Duration;

use bench::{LargeObject, LargeRegister, ObjectKind};
use check::{LINEARIZABLE, Object, Options, Verdict, check, check_object};
use criterion::{Criterion, Throughput, criterion_group, criterion_main};

fn linearizable(criterion: &mut Criterion) {
    let mut group = criterion.benchmark_group("linearizable");
    group.sample_size(20).measurement_time(Duration::from_secs(4)).warm_up_time(Duration::from_secs(1));
    let register = LargeRegister::REGISTER;
    let cases = [
        ("register, 20 processes", register),
        ("register, 20 processes, 1 % unknown", LargeRegister { pending: 0.01, ..register }),
        ("1000 keys, 50 processes", LargeRegister { keys: 1000, processes: 50, ..register }),
        ("cas register, 20 processes", LargeRegister { cas: 0.3, ..register }),
        ("cas register, 32 % failing", LargeRegister { cas: 0.45, failing: 0.7, ..register }),
        ("cas register, 32 % failing after races", LargeRegister { cas: 0.45, failing: 0.7, racing: true, ..register }),
    ];
    for (name, large) in cases {
        let history = large.history();
        group.throughput(Throughput::Elements(history.len() as u64));
        group.bench_function(name, |bencher| {
            bencher.iter(|| {
                let report = check(&history, &LINEARIZABLE, &Options::default());
                assert_eq!(report.verdict, Verdict::Valid);
            });
        });
    }
    group.finish();
}

fn objects(criterion: &mut Criterion) {
    let mut group = criterion.benchmark_group("object");
    group.sample_size(20).measurement_time(Duration::from_secs(4)).warm_up_time(Duration::from_secs(1));
    let cases = [
        ("fifo-queue", ObjectKind::Queue),
        ("linearizable-set", ObjectKind::Set),
        ("linearizable-counter", ObjectKind::Counter),
        ("owned-mutex", ObjectKind::Lock),
    ];
    for (name, kind) in cases {
        let (history, object) = (LargeObject::million(kind).history(), Object::find(name).expect("it is registered"));
        group.throughput(Throughput::Elements(history.len() as u64));
        group.bench_function(name, |bencher| {
            bencher.iter(|| {
                let report = check_object(&history, object, &Options::default());
                assert_eq!(report.verdict, Verdict::Valid);
            });
        });
    }
    group.finish();
}

criterion_group!(benches, linearizable, objects);
criterion_main!(benches);
