//! The switch's port on the bridge: a packet(7) socket with a receive ring. An ordinary receive
//! buffer is limited by `net.core.rmem_max`, by default to less than one burst of TCP.

use std::io;
use std::os::fd::{AsRawFd, OwnedFd};
use std::sync::atomic::{AtomicU32, Ordering};

use rustix::mm::{self, MapFlags, ProtFlags};
use rustix::net::{self, AddressFamily, SendFlags, SocketFlags, SocketType};

/// Room for the kernel's header and a frame of the usual MTU.
const SLOT_BYTES: usize = 2048;
const SLOTS: usize = 4096;
const RING_BYTES: usize = SLOT_BYTES * SLOTS;
/// A multiple of every page size.
const BLOCK_BYTES: usize = 64 << 10;
/// From linux/ethtool.h.
const ETHTOOL_STXCSUM: u32 = 0x17;

pub struct PacketSocket {
    pub socket: OwnedFd,
    ring: *mut u8,
    next_slot: usize,
}

// SAFETY: the ring belongs to this value alone, and a mapping is valid on every thread.
unsafe impl Send for PacketSocket {}

impl PacketSocket {
    /// Receives every frame that arrives at this interface of the calling thread's namespace.
    pub fn open(interface: u32) -> io::Result<PacketSocket> {
        let socket = net::socket_with(AddressFamily::PACKET, SocketType::RAW, SocketFlags::CLOEXEC, None)?;
        set_option(&socket, libc::PACKET_VERSION, &(libc::tpacket_versions::TPACKET_V2 as libc::c_int))?;
        let layout = libc::tpacket_req {
            tp_block_size: BLOCK_BYTES as u32,
            tp_block_nr: (RING_BYTES / BLOCK_BYTES) as u32,
            tp_frame_size: SLOT_BYTES as u32,
            tp_frame_nr: SLOTS as u32,
        };
        set_option(&socket, libc::PACKET_RX_RING, &layout)?;
        bind(&socket, interface)?;
        let ring = map_ring(&socket, RING_BYTES)?;
        Ok(PacketSocket { socket, ring, next_slot: 0 })
    }

    /// Turns off checksum offload on an interface, and with it segmentation offload. Its frames are
    /// then as on a wire: complete, and no larger than the MTU.
    pub fn disable_offloads(&self, interface: &str) -> io::Result<()> {
        let mut command = [ETHTOOL_STXCSUM, 0];
        // SAFETY: all zeros are a valid `ifreq`.
        let mut request: libc::ifreq = unsafe { std::mem::zeroed() };
        request.ifr_name.iter_mut().zip(interface.bytes()).for_each(|(to, byte)| *to = byte as libc::c_char);
        request.ifr_ifru.ifru_data = command.as_mut_ptr().cast();
        // SAFETY: the call uses `request`, and `command` as a `struct ethtool_value`.
        checked(unsafe { libc::ioctl(self.socket.as_raw_fd(), libc::SIOCETHTOOL as _, &raw mut request) })
    }

    /// Takes the next frame, if one has arrived.
    pub fn receive(&mut self) -> Option<Vec<u8>> {
        // SAFETY: the slot is inside the ring, is aligned, and starts with a `tpacket2_hdr`. The
        // kernel leaves it alone from setting `TP_STATUS_USER` until the status is reset.
        let frame = unsafe {
            let slot = self.ring.add(self.next_slot * SLOT_BYTES);
            let status = AtomicU32::from_ptr(slot.cast());
            if status.load(Ordering::Acquire) & libc::TP_STATUS_USER == 0 {
                return None;
            }
            let header = slot.cast::<libc::tpacket2_hdr>().read();
            let bytes = std::slice::from_raw_parts(slot, SLOT_BYTES);
            let frame = bytes[header.tp_mac.into()..][..header.tp_snaplen as usize].to_vec();
            status.store(libc::TP_STATUS_KERNEL, Ordering::Release);
            frame
        };
        self.next_slot = (self.next_slot + 1) % SLOTS;
        Some(frame)
    }

    pub fn send(&self, frame: &[u8]) -> io::Result<()> {
        Ok(net::send(&self.socket, frame, SendFlags::DONTWAIT).map(drop)?)
    }

    /// How many frames have found the ring full since the last call.
    pub fn take_drops(&self) -> u64 {
        take_drops(&self.socket)
    }
}

impl Drop for PacketSocket {
    fn drop(&mut self) {
        // SAFETY: this is the whole mapping, and nothing borrows from it.
        let _ = unsafe { mm::munmap(self.ring.cast(), RING_BYTES) };
    }
}

/// Receives all protocols from an interface, or with the index 0 from all.
pub fn bind(socket: &OwnedFd, interface: u32) -> io::Result<()> {
    // SAFETY: all zeros are a valid `sockaddr_ll`.
    let mut address: libc::sockaddr_ll = unsafe { std::mem::zeroed() };
    address.sll_family = libc::AF_PACKET as u16;
    address.sll_ifindex = interface as i32;
    address.sll_protocol = (libc::ETH_P_ALL as u16).to_be();
    // SAFETY: the call reads `address`, whose size it is given.
    checked(unsafe { libc::bind(socket.as_raw_fd(), (&raw const address).cast(), size_of_val(&address) as u32) })
}

pub fn map_ring(socket: &OwnedFd, bytes: usize) -> io::Result<*mut u8> {
    let access = ProtFlags::READ | ProtFlags::WRITE;
    // SAFETY: a new mapping at an address of the kernel's choice changes no existing memory.
    Ok(unsafe { mm::mmap(std::ptr::null_mut(), bytes, access, MapFlags::SHARED, socket, 0) }?.cast())
}

pub fn take_drops(socket: &OwnedFd) -> u64 {
    let mut counts = libc::tpacket_stats { tp_packets: 0, tp_drops: 0 };
    let socket = socket.as_raw_fd();
    let mut length = size_of_val(&counts) as u32;
    // SAFETY: the call writes at most `length` bytes to `counts`.
    unsafe {
        libc::getsockopt(socket, libc::SOL_PACKET, libc::PACKET_STATISTICS, (&raw mut counts).cast(), &mut length)
    };
    counts.tp_drops.into()
}

pub fn set_option<T>(socket: &OwnedFd, option: i32, value: &T) -> io::Result<()> {
    let value = std::ptr::from_ref(value).cast();
    let length = size_of::<T>() as u32;
    // SAFETY: the call reads `length` bytes of `value`.
    checked(unsafe { libc::setsockopt(socket.as_raw_fd(), libc::SOL_PACKET, option, value, length) })
}

pub fn checked(result: i32) -> io::Result<()> {
    if result < 0 { Err(io::Error::last_os_error()) } else { Ok(()) }
}
