//! Reads what the real `/proc` says about a thread.

use std::io;
use std::ops::Range;

use super::signals::SignalSet;
use crate::ids::Tid;

/// The content of proc_pid_status(5); empty if the thread is gone.
pub(crate) struct ThreadStatus(String);

impl ThreadStatus {
    pub fn read(tid: Tid) -> ThreadStatus {
        ThreadStatus(read_lossy(&format!("/proc/{tid}/status")))
    }

    pub fn field(&self, name: &str) -> Option<&str> {
        self.0.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(':')).map(str::trim)
    }

    /// The last id in a field. In `NSpid`, that is the one in the innermost namespace.
    pub fn id(&self, name: &str) -> Option<i32> {
        self.field(name)?.split_whitespace().last()?.parse().ok()
    }

    pub fn has_handler(&self, signal: i32) -> bool {
        self.signals("SigCgt").contains(signal)
    }

    pub fn has_default_action(&self, signal: i32) -> bool {
        !self.has_handler(signal) && !self.signals("SigIgn").contains(signal)
    }

    fn signals(&self, name: &str) -> SignalSet {
        SignalSet(self.field(name).and_then(parse_hex).unwrap_or(0))
    }
}

/// The content of proc_pid_maps(5); empty if the thread is gone.
pub(crate) struct MemoryMaps(String);

/// A line of [`MemoryMaps`].
pub(crate) struct Mapping<'a> {
    pub addresses: Range<u64>,
    /// Such as `r-xp`.
    pub permissions: &'a str,
    pub offset: u64,
    pub device: &'a str,
    pub inode: &'a str,
    /// Empty if it is anonymous.
    pub path: &'a str,
}

impl MemoryMaps {
    pub fn read(tid: Tid) -> MemoryMaps {
        MemoryMaps(read_lossy(&format!("/proc/{tid}/maps")))
    }

    pub fn iter(&self) -> impl Iterator<Item = Mapping<'_>> {
        self.0.lines().filter_map(Mapping::parse)
    }
}

impl Mapping<'_> {
    fn parse(line: &str) -> Option<Mapping<'_>> {
        let mut fields = line.splitn(6, ' ');
        let (start, end) = fields.next()?.split_once('-')?;
        Some(Mapping {
            addresses: parse_hex(start)?..parse_hex(end)?,
            permissions: fields.next()?,
            offset: parse_hex(fields.next()?)?,
            device: fields.next()?,
            inode: fields.next()?,
            path: fields.next()?.trim_start(),
        })
    }

    /// Where one of its addresses is in its file.
    pub fn offset_of(&self, address: u64) -> u64 {
        address - self.addresses.start + self.offset
    }
}

/// A thread's state (`R`, `S`, `D`, `t` or `Z`) and its CPU time in hundredths of a second.
pub(crate) fn state_and_cpu_ticks(tid: Tid) -> Option<(char, u64)> {
    let stat = read_lossy(&format!("/proc/{tid}/task/{tid}/stat"));
    let (_, after_name) = stat.rsplit_once(')')?;
    let mut fields = after_name.split_whitespace();
    let state = fields.next()?.chars().next()?;
    let user_and_system = fields.skip(10).take(2);
    Some((state, user_and_system.filter_map(|ticks| ticks.parse::<u64>().ok()).sum()))
}

/// A thread's name, which is that of its program unless it has set one.
pub(crate) fn thread_name(tid: Tid) -> io::Result<String> {
    Ok(std::fs::read_to_string(format!("/proc/{tid}/comm"))?.trim().into())
}

pub(crate) fn open_fds(tid: Tid) -> Vec<i32> {
    let Ok(entries) = std::fs::read_dir(format!("/proc/{tid}/fd")) else { return Vec::new() };
    entries.filter_map(|entry| entry.ok()?.file_name().to_str()?.parse().ok()).collect()
}

fn read_lossy(path: &str) -> String {
    let bytes = std::fs::read(path).unwrap_or_default();
    String::from_utf8(bytes).unwrap_or_else(|error| String::from_utf8_lossy(error.as_bytes()).into_owned())
}

fn parse_hex(text: &str) -> Option<u64> {
    u64::from_str_radix(text, 16).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_mapped_path_keeps_its_spaces_and_an_anonymous_mapping_has_none() {
        let maps =
            MemoryMaps("1000-3000 rw-s 00004000 08:01 7      /data/a b \n5000-6000 rw-p 00000000 00:00 0 \n".into());
        assert_eq!(Vec::from_iter(maps.iter().map(|mapping| mapping.path)), ["/data/a b ", ""]);
        assert_eq!(maps.iter().next().unwrap().offset_of(0x1008), 0x4008);
    }
}
