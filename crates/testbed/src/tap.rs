//! Watches the TCP segments of a run's network, with the kernel's timestamps. It sends nothing.
//!
//! The kernel copies what `filter` chooses into a ring of blocks (`TPACKET_V3` in packet(7)). Nobody
//! waits on the socket, so a segment wakes no thread.

mod filter;

use std::io;
use std::os::fd::{AsFd, OwnedFd};
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::{Duration, SystemTime};

use diagnosis::{ConnectionSample, WatchedSegment};
use rustix::net::{self, AddressFamily, SocketFlags, SocketType};
use rustix::thread::{LinkNameSpaceType, move_into_link_name_space};

use crate::flows::segment::{ACK, FIN, RST, SYN, TcpSegment};
use crate::namespaces::packet_socket::{bind, map_ring, set_option, take_drops};

/// Room for the largest segment inside the kernel.
const BLOCK_BYTES: usize = 128 << 10;
const BLOCKS: usize = 128;
/// The kernel hands a block over after this time, even if it is not full.
const BLOCK_TIMEOUT: Duration = Duration::from_millis(20);
const ALL_INTERFACES: u32 = 0;
/// From linux/if_packet.h.
const PACKET_IGNORE_OUTGOING: i32 = 23;

/// A passive packet socket.
pub struct PacketTap {
    socket: OwnedFd,
    ring: *mut u8,
    block: usize,
    /// How many packets of that block have been read, and the distance from the first to the next.
    packets_read: u32,
    offset: usize,
}

// SAFETY: the ring belongs to this value alone, and a mapping is valid on every thread.
unsafe impl Send for PacketTap {}

impl PacketTap {
    /// Segments of this age can all be read.
    pub const DELAY: Duration = BLOCK_TIMEOUT.saturating_mul(3);

    /// A socket for [`from_socket`](Self::from_socket) that gets all that a bridge forwards. The bridge
    /// is promiscuous until the socket is closed.
    ///
    /// # Errors
    /// Without such an interface, or without `CAP_NET_RAW`.
    pub fn socket_on_bridge(name: &str) -> io::Result<OwnedFd> {
        let socket = packet_socket()?;
        let interface = net::netdevice::name_to_index(&socket, name)?;
        let mr_type = libc::PACKET_MR_PROMISC as u16;
        let request = libc::packet_mreq { mr_ifindex: interface as i32, mr_type, mr_alen: 0, mr_address: [0; 8] };
        set_option(&socket, libc::PACKET_ADD_MEMBERSHIP, &request)?;
        bind(&socket, interface)?;
        Ok(socket)
    }

    /// Watches what enters a network namespace.
    pub(crate) fn on_all_interfaces(network: &OwnedFd) -> io::Result<PacketTap> {
        let open = || {
            move_into_link_name_space(network.as_fd(), Some(LinkNameSpaceType::Network))?;
            packet_socket()
        };
        let socket = base::thread::scope(|scope| scope.spawn(open).join());
        let tap = PacketTap::from_socket(socket.unwrap_or_else(|panic| std::panic::resume_unwind(panic))?)?;
        set_option(&tap.socket, PACKET_IGNORE_OUTGOING, &1)?;
        bind(&tap.socket, ALL_INTERFACES)?;
        Ok(tap)
    }

    /// Sets the ring up, which needs no privilege.
    ///
    /// # Errors
    /// If the kernel refuses.
    pub fn from_socket(socket: OwnedFd) -> io::Result<PacketTap> {
        filter::attach(&socket, &[])?;
        set_option(&socket, libc::PACKET_VERSION, &(libc::tpacket_versions::TPACKET_V3 as libc::c_int))?;
        let layout = libc::tpacket_req3 {
            tp_block_size: BLOCK_BYTES as u32,
            tp_block_nr: BLOCKS as u32,
            tp_frame_size: BLOCK_BYTES as u32,
            tp_frame_nr: BLOCKS as u32,
            tp_retire_blk_tov: BLOCK_TIMEOUT.as_millis() as u32,
            tp_sizeof_priv: 0,
            tp_feature_req_word: 0,
        };
        set_option(&socket, libc::PACKET_RX_RING, &layout)?;
        let ring = map_ring(&socket, BLOCKS * BLOCK_BYTES)?;
        Ok(PacketTap { socket, ring, block: 0, packets_read: 0, offset: 0 })
    }

    /// Watches only these connections of their servers.
    ///
    /// # Errors
    /// If the kernel refuses the filter.
    pub fn set_samples(&self, samples: &[ConnectionSample]) -> io::Result<()> {
        filter::attach(&self.socket, samples)
    }

    /// How many segments have found the ring full since the last call.
    pub fn take_drops(&self) -> u64 {
        take_drops(&self.socket)
    }

    /// When the next segment was sent.
    pub fn next_time(&mut self) -> Option<SystemTime> {
        let (header, _) = self.next_packet()?;
        Some(SystemTime::UNIX_EPOCH + Duration::new(header.tp_sec.into(), header.tp_nsec))
    }

    /// Takes the next segment.
    pub fn read(&mut self, on_segment: impl FnOnce(&WatchedSegment<'_>)) {
        let Some((header, packet)) = self.next_packet() else { return };
        if let Some(tcp) = TcpSegment::parse(packet) {
            let mut segment = WatchedSegment::new(tcp.source, tcp.destination, tcp.sequence, tcp.data);
            segment.opens = tcp.has(SYN) && !tcp.has(ACK);
            segment.closes = tcp.has(FIN | RST);
            if tcp.data.is_empty() && header.tp_len > header.tp_snaplen {
                segment.counted_bytes = Some((header.tp_len - header.tp_snaplen) as usize);
            }
            on_segment(&segment);
        }
        self.packets_read += 1;
        self.offset += header.tp_next_offset as usize;
    }

    /// Hands the blocks that have been read back to the kernel.
    fn next_packet(&mut self) -> Option<(libc::tpacket3_hdr, &[u8])> {
        loop {
            // SAFETY: the block is inside the ring, and begins with a `tpacket_block_desc`. The kernel
            // leaves it alone from setting `TP_STATUS_USER` until the status is reset. Its offsets lead
            // to aligned headers and to packets inside the block.
            unsafe {
                let block = self.ring.add(self.block * BLOCK_BYTES);
                let description = &raw mut (*block.cast::<libc::tpacket_block_desc>()).hdr.bh1;
                let status = AtomicU32::from_ptr(&raw mut (*description).block_status);
                if status.load(Ordering::Acquire) & libc::TP_STATUS_USER == 0 {
                    return None;
                }
                if self.packets_read < (*description).num_pkts {
                    let start = block.add((*description).offset_to_first_pkt as usize + self.offset);
                    let header = start.cast::<libc::tpacket3_hdr>().read();
                    let packet =
                        std::slice::from_raw_parts(start.add(header.tp_net.into()), header.tp_snaplen as usize);
                    return Some((header, packet));
                }
                status.store(libc::TP_STATUS_KERNEL, Ordering::Release);
            }
            self.block = (self.block + 1) % BLOCKS;
            self.packets_read = 0;
            self.offset = 0;
        }
    }
}

impl Drop for PacketTap {
    fn drop(&mut self) {
        // SAFETY: this is the whole mapping, and nothing borrows from it.
        let _ = unsafe { rustix::mm::munmap(self.ring.cast(), BLOCKS * BLOCK_BYTES) };
    }
}

/// It gets nothing until it is bound, and then packets without their Ethernet headers.
fn packet_socket() -> io::Result<OwnedFd> {
    Ok(net::socket_with(AddressFamily::PACKET, SocketType::DGRAM, SocketFlags::CLOEXEC, None)?)
}
