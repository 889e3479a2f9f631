//! Wraps the ioctls that turn a file of `/dev/net/tun` into a device (`linux/if_tun.h`).
#![expect(unsafe_code, reason = "nix generates ioctl wrappers but cannot prove them sound")]

use std::io;
use std::os::fd::{AsRawFd, BorrowedFd};

use nix::libc;

mod raw {
    use nix::libc;

    nix::ioctl_readwrite_bad!(set_iff, libc::TUNSETIFF, libc::ifreq);
    nix::ioctl_write_ptr_bad!(set_sndbuf, libc::TUNSETSNDBUF, libc::c_int);
}

/// Creates a device for raw IP packets, without a packet information header, and with a NAPI queue.
pub(crate) fn set_interface(file: BorrowedFd<'_>, name: &str) -> io::Result<()> {
    let mut request = libc::ifreq {
        ifr_name: zero_ended(name)?,
        ifr_ifru: libc::__c_anonymous_ifr_ifru { ifru_flags: FLAGS },
    };
    // SAFETY: the kernel reads and writes one `ifreq`, which lives until it returns.
    unsafe { raw::set_iff(file.as_raw_fd(), &raw mut request) }?;
    Ok(())
}

/// Limits the bytes that may wait for the kernel to receive them. The default is unlimited.
pub(crate) fn set_send_buffer(file: BorrowedFd<'_>, capacity: i32) -> io::Result<()> {
    // SAFETY: the kernel reads one `int`, which lives until it returns.
    unsafe { raw::set_sndbuf(file.as_raw_fd(), &raw const capacity) }?;
    Ok(())
}

#[expect(
    clippy::cast_possible_truncation,
    reason = "the kernel's field has sixteen bits, and these flags are among the lower ones"
)]
const FLAGS: libc::c_short = (libc::IFF_TUN | libc::IFF_NO_PI | libc::IFF_NAPI) as libc::c_short;

fn zero_ended(name: &str) -> io::Result<[libc::c_char; libc::IFNAMSIZ]> {
    let mut zero_ended = [0; libc::IFNAMSIZ];
    if name.len() >= zero_ended.len() {
        let why = format!("{name}: a device's name has at most 15 bytes");
        return Err(io::Error::new(io::ErrorKind::InvalidInput, why));
    }
    for (to, byte) in zero_ended.iter_mut().zip(name.bytes()) {
        *to = libc::c_char::from_ne_bytes([byte]);
    }
    Ok(zero_ended)
}
