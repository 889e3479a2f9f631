//! Groups IPv4 fragments by their position, so that they can be sent in batches. Pure.
//!
//! A full relayed packet is a long and a short fragment, and a batch ends at its first short
//! datagram. So later fragments wait for the first ones of the next packets. Packets are still
//! completed in their order.

/// Maximum number of held fragments. Linux drops a packet if 64 other fragments come between its
/// own (`ipfrag_max_dist`), and a relay groups them a second time.
const MAX_HELD: usize = 16;

/// The flag "more fragments" and the fragment offset, in bytes 6 and 7 of a header (RFC 791).
const MORE_FRAGMENTS: u16 = 0x2000;
const OFFSET: u16 = 0x1fff;

/// Fragments that are waiting to be sent.
#[derive(Debug, Default)]
pub(super) struct FragmentQueue {
    held: Vec<Vec<u8>>,
}

impl FragmentQueue {
    /// Sends a packet, or holds it until [`FragmentQueue::flush`] at the latest.
    pub(super) fn push(&mut self, packet: &[u8], send: &mut impl FnMut(&[u8])) {
        let fragment = match *packet {
            [version, _, _, _, _, _, high, low, ..] if version >> 4 == 4 => {
                u16::from_be_bytes([high, low])
            }
            _ => 0,
        };
        if fragment & OFFSET != 0 {
            self.held.push(packet.to_vec());
            if self.held.len() == MAX_HELD {
                self.flush(send);
            }
            return;
        }
        // A whole packet must not overtake fragmented ones.
        if fragment & MORE_FRAGMENTS == 0 {
            self.flush(send);
        }
        send(packet);
    }

    /// Sends all held fragments.
    pub(super) fn flush(&mut self, send: &mut impl FnMut(&[u8])) {
        for fragment in self.held.drain(..) {
            send(&fragment);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Packets are a number and a kind: first fragment, last fragment, or whole.
    type Packet = (u8, char);

    fn grouped(packets: &[Packet]) -> Vec<Packet> {
        let (mut queue, mut sent) = (FragmentQueue::default(), Vec::new());
        let mut send = |packet: &[u8]| sent.push((packet[5], char::from(packet[8])));
        for &(number, kind) in packets {
            let [high, low] = match kind {
                'f' => MORE_FRAGMENTS,
                'l' => 170,
                _ => 0x4000,
            }
            .to_be_bytes();
            let kind = u8::try_from(kind).unwrap();
            queue.push(&[0x45, 0, 0, 0, 0, number, high, low, kind], &mut send);
        }
        queue.flush(&mut send);
        sent
    }

    #[test]
    fn fragments_are_grouped_and_no_packet_overtakes_another() {
        let read = [(1, 'f'), (1, 'l'), (2, 'f'), (2, 'l'), (3, 'w'), (4, 'f'), (4, 'l')];
        let sent = [(1, 'f'), (2, 'f'), (1, 'l'), (2, 'l'), (3, 'w'), (4, 'f'), (4, 'l')];
        assert_eq!(grouped(&read), sent);
    }

    #[test]
    fn the_fragments_of_a_packet_stay_close_wherever_a_relay_starts_to_read() {
        let read: Vec<Packet> =
            (0..100).flat_map(|number| [(number, 'f'), (number, 'l')]).collect();
        let sent = grouped(&read);
        for start in 0..64 {
            let (before, after) = sent.split_at(start);
            let relayed = [grouped(before), grouped(after)].concat();
            let place = |packet| relayed.iter().position(|other| *other == packet).unwrap();
            assert!((0..100).all(|number| place((number, 'l')) - place((number, 'f')) < 64));
            assert!((0..100).map(|number| place((number, 'l'))).is_sorted());
        }
    }
}
