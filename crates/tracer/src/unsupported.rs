//! A stub of `World` for CPU architectures other than x86-64 and ARM64. Creating one fails with an
//! explanation.

use std::convert::Infallible;
use std::io;
use std::net::SocketAddrV4;

use base::Time;
use fault::{FileDamage, LinkRule, MachineRule, PacketCounters, PacketRule};

use crate::{
    Checkpoint, ConnectionId, DiskModel, Event, Exit, LinkStats, LogLine, MachineFaultStats, Nondeterminism, Options,
    PowerCutReport, Program, ProgramId, TracerStats,
};

/// Explains why [`World::new`] failed.
pub fn setup_hint(error: &io::Error) -> String {
    format!("programs cannot run in virtual time here: {error}")
}

/// A stub that cannot be constructed, because tracing needs an x86-64 or ARM64 CPU.
// A structure, because callers of functions that return an empty `enum` are warned of code that is
// never reached.
pub struct World(Infallible);

/// The methods of a world. They can never be called.
macro_rules! methods {
    ($($name:ident($self:ty $(, $argument:ty)*) $(-> $result:ty)?;)*) => {
        #[expect(missing_docs, reason = "the world itself describes them")]
        impl World {
            $(pub fn $name(self: $self $(, _: $argument)*) $(-> $result)? { match self.0 {} })*
        }
    };
}

impl World {
    /// Fails, because this architecture is unsupported.
    ///
    /// # Errors
    /// Always.
    pub fn new(_options: Options) -> io::Result<World> {
        Err(io::Error::new(io::ErrorKind::Unsupported, "it needs an x86-64 or ARM64 processor"))
    }
}

methods! {
    start_as_children(&mut Self);
    isolate_from_caller(&mut Self);
    isolate_from_checkout(&mut Self, &std::path::Path, &[String], std::time::SystemTime) -> io::Result<()>;
    set_writable_files(&mut Self, crate::WritableFiles);
    run_nodes_as(&mut Self, &str) -> io::Result<bool>;
    with_fixed_paths(&Self, &str) -> String;
    pin_host_file(&mut Self, &std::path::Path, u64, std::time::SystemTime);
    shows_hardware_randomness(&Self) -> bool;
    shows_real_counter(&Self) -> bool;
    set_start_date(&mut Self, std::time::SystemTime);
    install_layers(&mut Self, usize, &std::path::Path, &[std::path::PathBuf], &[(std::path::PathBuf, crate::FileOwner)]) -> io::Result<()>;
    file_state(&mut Self, &std::path::Path) -> Option<crate::FileState>;
    adopt_change(&mut Self, &std::path::Path) -> io::Result<()>;
    set_stand_ins(&mut Self, crate::StandIns) -> io::Result<()>;
    stand_in_hosts(&Self) -> Vec<String>;
    open_tls(&mut Self, &[usize]);
    cache_bytecode(&mut Self);
    record_host_files(&mut Self);
    host_files(&Self) -> &std::collections::BTreeMap<std::path::PathBuf, crate::HostFileUse>;
    limit_polling(&mut Self, ProgramId);
    limit_local_loops(&mut Self);
    set_networks(&mut Self, usize, crate::NodeNetworks) -> io::Result<()>;
    publish_addresses(&mut Self, usize);
    alias_port(&mut Self, usize, u16, u16);
    publish_port(&mut Self, SocketAddrV4, SocketAddrV4);
    begin_dns_fault(&mut Self, u32, usize, fault::DnsAnswer);
    end_dns_fault(&mut Self, u32, usize) -> u64;
    begin_cpu_quota(&mut Self, u32, usize, fault::SlowCpu) -> f64;
    end_cpu_quota(&mut Self, u32, usize) -> fault::Throttling;
    lookups(&Self) -> Vec<(usize, usize)>;
    share_files(&mut Self, usize, usize);
    set_peers(&mut Self, usize, std::collections::BTreeMap<String, Vec<usize>>) -> io::Result<()>;
    start_container(&mut Self, usize, &crate::Container, &Program) -> io::Result<ProgramId>;
    exec_in(&mut Self, ProgramId, &Program) -> io::Result<ProgramId>;
    open_in(&Self, ProgramId, &std::path::Path) -> Option<std::os::fd::OwnedFd>;
    start_date(&Self) -> std::time::SystemTime;
    now(&Self) -> Time;
    client_node(&Self) -> usize;
    stats(&Self) -> TracerStats;
    checkpoints(&Self) -> (u64, &[Checkpoint]);
    nondeterminism(&Self) -> Option<(Time, usize, Nondeterminism)>;
    unmodelled(&Self) -> Vec<(String, usize)>;
    take_event(&mut Self) -> Option<Event>;
    take_log_lines(&mut Self) -> Vec<LogLine>;
    start(&mut Self, usize, &Program) -> io::Result<ProgramId>;
    start_piped(&mut Self, usize, &Program) -> io::Result<(ProgramId, ConnectionId)>;
    exit(&Self, ProgramId) -> Option<Exit>;
    processes(&Self, ProgramId) -> usize;
    kill(&mut Self, ProgramId) -> usize;
    kill_first_process(&mut Self, ProgramId);
    skip_process_ids(&mut Self);
    terminate(&mut Self, ProgramId) -> usize;
    pause(&mut Self, usize, bool);
    is_paused(&Self, usize) -> bool;
    set_machine(&mut Self, usize, MachineRule) -> Option<MachineFaultStats>;
    stop_when(&mut Self, impl Fn() -> bool + 'static);
    run_until(&mut Self, Time) -> io::Result<()>;
    power_off(&mut Self, usize) -> PowerCutReport;
    set_disk_model(&mut Self, DiskModel);
    damage_file(&mut Self, usize, &FileDamage, &crate::DamageScope) -> io::Result<Option<String>>;
    may_have_met_damage(&Self, usize) -> bool;
    new_disk(&mut Self, usize);
    has_client_writers(&Self, usize) -> bool;
    fail_disk(&mut Self, usize, bool);
    disk_errors(&Self, usize) -> u64;
    set_link(&mut Self, usize, usize, LinkRule);
    set_link_latency(&mut Self, usize, usize, std::time::Duration);
    set_packet_rule(&mut Self, usize, usize, PacketRule);
    packet_counters(&Self, usize, usize) -> PacketCounters;
    break_connections(&mut Self, usize, usize);
    link_stats(&Self, usize, usize) -> LinkStats;
    connect(&mut Self, SocketAddrV4) -> ConnectionId;
    send(&mut Self, ConnectionId, &[u8]) -> bool;
    receive(&mut Self, ConnectionId, &mut [u8]) -> io::Result<Option<usize>>;
    is_closed(&Self, ConnectionId) -> bool;
    close(&mut Self, ConnectionId);
    listen(&mut Self, usize, u16) -> io::Result<std::net::TcpListener>;
    network_id(&Self, usize) -> u64;
    wake_node(&mut Self, usize);
    connect_inside(&mut Self, usize, u16) -> io::Result<std::net::TcpStream>;
    refused_accesses(&Self) -> Vec<crate::RefusedAccess>;
    take_outside_hosts(&mut Self) -> Vec<String>;
    reset_nodes(&mut Self);
    process_ids(&Self, usize) -> Vec<u32>;
    process_ids_of(&Self, ProgramId) -> Vec<u32>;
    observe_nodes(&mut Self, crate::NodeObserver);
    observe_calls(&mut Self, crate::CallObserver);
    take_call_updates(&mut Self) -> Vec<crate::CallUpdate>;
    hit_open_calls(&mut Self, usize, u32);
    end_call_flow(&mut Self, u32, base::NodeId) -> Option<fault::CallFilter>;
    begin_flow(&mut Self, u32, fault::Flow);
    end_flow(&mut Self, u32, base::NodeId) -> Result<u64, String>;
    begin_hold(&mut Self, u32, usize, &fault::Hold);
    end_hold(&mut Self, u32, usize) -> crate::HoldStats;
    start_test(&mut Self, &Program, crate::ProjectView) -> io::Result<ProgramId>;
    start_tests_as_children(&mut Self);
    begin_test_hold(&mut Self, &fault::Hold, bool);
    end_test_hold(&mut Self) -> crate::HoldStats;
    begin_thread_order(&mut Self, &crate::ThreadOrder, bool);
    order_stats(&Self) -> crate::OrderStats;
    quit_go_tests(&mut Self, ProgramId) -> bool;
    record_test_places(&mut Self);
    test_places(&Self) -> std::collections::BTreeMap<String, std::collections::BTreeSet<String>>;
    record_functions(&mut Self, bool);
    function_coverage(&Self) -> Vec<crate::ModuleCoverage>;
    call_coverage(&Self) -> Vec<&'static str>;
    http_links(&Self) -> Vec<(usize, usize)>;
    used_links(&Self) -> Vec<(usize, usize)>;
    kill_worker(&mut Self, &[ProgramId]) -> Option<String>;
    node_calls(&Self, usize) -> u64;
    busiest_threads(&Self) -> Vec<crate::BusyThread>;
    reseed(&mut Self, base::Seed);
    fork(&mut Self, base::Seed);
    abort_stack(&Self, ProgramId) -> &[String];
    thread_stacks(&Self, usize) -> Vec<String>;
    write_core_files(&Self, usize, &std::path::Path) -> io::Result<Vec<std::path::PathBuf>>;
    make_durable(&mut Self, usize);
    sync_disks(&mut Self);
    take_breakpoint(&mut Self) -> Option<u32>;
    record_calls(&mut Self);
    recent_calls(&Self, usize) -> Vec<String>;
    crashes(&Self) -> &[crate::Crash];
    exempt_from_disk_faults(&mut Self, &std::path::Path) -> io::Result<()>;
}
