//! Reads the `ulimits` and the capabilities of a service. Errors complete "the service ...".

use serde_json::Value;
use tracer::{ContainerUser, ResourceLimit};

use super::{scalar, texts};

/// In the order of their numbers.
const RESOURCES: &str =
    "cpu fsize data stack core rss nproc nofile memlock as locks sigpending msgqueue nice rtprio rttime";
/// In the order of their numbers.
const CAPABILITIES: &str = "CHOWN DAC_OVERRIDE DAC_READ_SEARCH FOWNER FSETID KILL SETGID SETUID SETPCAP LINUX_IMMUTABLE \
    NET_BIND_SERVICE NET_BROADCAST NET_ADMIN NET_RAW IPC_LOCK IPC_OWNER SYS_MODULE SYS_RAWIO SYS_CHROOT SYS_PTRACE \
    SYS_PACCT SYS_ADMIN SYS_BOOT SYS_NICE SYS_RESOURCE SYS_TIME SYS_TTY_CONFIG MKNOD LEASE AUDIT_WRITE AUDIT_CONTROL \
    SETFCAP MAC_OVERRIDE MAC_ADMIN SYSLOG WAKE_ALARM BLOCK_SUSPEND AUDIT_READ PERFMON BPF CHECKPOINT_RESTORE";
/// A bit for each of them.
const ALL_CAPABILITIES: u64 = (1 << 41) - 1;

/// Each limit with the number of its resource.
pub(super) fn resource_limits(spec: &Value) -> Result<Vec<(usize, ResourceLimit)>, String> {
    spec["ulimits"].as_object().into_iter().flatten().map(|(name, limit)| resource_limit(name, limit)).collect()
}

pub(super) fn set_capabilities(user: &mut ContainerUser, spec: &Value) -> Result<(), String> {
    user.dropped_capabilities = capability_set(&spec["cap_drop"])?;
    user.added_capabilities = capability_set(&spec["cap_add"])?;
    // Docker takes single capabilities from an added `ALL`.
    if user.added_capabilities == ALL_CAPABILITIES && user.dropped_capabilities != ALL_CAPABILITIES {
        user.added_capabilities &= !user.dropped_capabilities;
    }
    Ok(())
}

fn resource_limit(name: &str, limit: &Value) -> Result<(usize, ResourceLimit), String> {
    let resource = RESOURCES.split(' ').position(|it| it == name).ok_or(format!("has the unknown ulimit `{name}`"))?;
    let bound = |key: &str| {
        let value = if limit.is_object() { &limit[key] } else { limit };
        // Compose 2 does not print a bound of 0.
        let number = scalar(value).map_or(Ok(0), |text| text.parse::<i64>());
        // -1 becomes `RLIM_INFINITY`.
        number.map(|number| number as u64).map_err(|_| format!("has a ulimit `{name}` that is no number"))
    };
    let limit = ResourceLimit::new(bound("soft")?, bound("hard")?);
    if limit.soft > limit.hard {
        return Err(format!("has a ulimit `{name}` whose `soft` is above its `hard`"));
    }
    Ok((resource, limit))
}

fn capability_set(names: &Value) -> Result<u64, String> {
    let mut set = 0;
    for name in texts(names) {
        let bare = name.to_uppercase().replace("CAP_", "");
        set |= match CAPABILITIES.split(' ').position(|it| it == bare) {
            Some(number) => 1u64 << number,
            None if bare == "ALL" => ALL_CAPABILITIES,
            None => return Err(format!("has the unknown capability `{name}`")),
        };
    }
    Ok(set)
}
