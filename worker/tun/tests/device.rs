//! Tests a TUN device against the kernel.
#![forbid(unsafe_code)]

use std::io::ErrorKind;
use std::time::{Duration, Instant};

use weft_kernel::netlink::{AddressOptions, IfName, Netlink};
use weft_kernel::netns::Netns;
use weft_tun::Tun;

/// Queue size in bytes: a few packets.
const QUEUE_BYTES: i32 = 1 << 16;

const OWN: [u8; 4] = [192, 0, 2, 1];
const OTHER: [u8; 4] = [192, 0, 2, 2];

/// Internet checksum (RFC 1071).
fn checksum(bytes: &[u8]) -> [u8; 2] {
    let sum: u32 = bytes.chunks(2).map(|pair| u32::from(pair[0]) << 8 | u32::from(pair[1])).sum();
    let folded = (sum & 0xffff) + (sum >> 16);
    let folded = (folded & 0xffff) + (folded >> 16);
    let [_, _, high, low] = (!folded).to_be_bytes();
    [high, low]
}

/// Builds an echo request from `OTHER` to `OWN`.
fn echo() -> Vec<u8> {
    let mut icmp = vec![8, 0, 0, 0, 0x12, 0x34, 0, 1, b'w', b'e', b'f', b't'];
    let sum = checksum(&icmp);
    icmp[2..4].copy_from_slice(&sum);
    let mut ip = vec![0x45, 0, 0, 32, 0, 0, 0, 0, 64, 1, 0, 0];
    ip.extend(OTHER.iter().chain(&OWN));
    let sum = checksum(&ip);
    ip[10..12].copy_from_slice(&sum);
    [ip, icmp].concat()
}

#[tokio::test]
async fn the_kernel_answers_what_is_sent_to_it_once_the_device_is_up() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("there");
    let netns = Netns::ensure(&path).unwrap();
    let tun = netns.run_in(|| Tun::create("tun7", QUEUE_BYTES)).unwrap().unwrap();
    let taken = netns.run_in(|| Tun::create("tun7", QUEUE_BYTES)).unwrap();
    assert!(taken.is_err(), "two devices of one name");
    let down = tun.send(&echo()).unwrap_err();
    assert_ne!(down.kind(), ErrorKind::WouldBlock, "{down}");

    let netlink = Netlink::open(&netns).unwrap();
    let device = netlink.device(&IfName::new("tun7").unwrap()).await.unwrap();
    device.add_address("192.0.2.1/24".parse().unwrap(), AddressOptions::default()).await.unwrap();
    device.set_up().await.unwrap();
    tun.send(&echo()).unwrap();
    let (mut packet, asked) = ([0; 1500], Instant::now());
    loop {
        match tun.receive(&mut packet) {
            // ICMP echo reply (protocol 1, type 0). The kernel also sends packets of its own.
            Ok(32) if packet[9] == 1 && packet[20] == 0 => break,
            Ok(_) => {}
            Err(error) => assert_eq!(error.kind(), ErrorKind::WouldBlock, "{error}"),
        }
        assert!(asked.elapsed() < Duration::from_secs(30), "no answer");
        tokio::time::sleep(Duration::from_millis(1)).await;
    }
    assert_eq!(packet[12..16], OWN);
    assert_eq!(packet[28..32], *b"weft");

    drop(tun);
    let gone = netlink.link(&IfName::new("tun7").unwrap()).await.unwrap();
    assert!(gone.is_none(), "{gone:?}");
    Netns::delete(&path).unwrap();
}

#[test]
fn an_invalid_name_is_rejected() {
    let refused = Tun::create("a-name-of-sixteen", QUEUE_BYTES).unwrap_err();
    assert_eq!(refused.kind(), ErrorKind::InvalidInput);
}
