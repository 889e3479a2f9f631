//! Sends DNS queries over UDP, and counts the answers.

use anyhow::{Context, ensure};
use std::io::ErrorKind;
use std::net::{Ipv4Addr, SocketAddr, UdpSocket};
use std::time::{Duration, Instant};
use std::{io, thread};
use weft_kernel::netns::Netns;

/// Sockets that ask at the same time, each on a thread of its own.
const CLIENTS: usize = 4;
/// Queries of each that wait for an answer, so that a resolver never idles.
const WINDOW: usize = 16;
/// Time after which an answer counts as lost.
const LOST: Duration = Duration::from_millis(200);
/// Largest answer without EDNS (RFC 1035, section 4.2.1).
const ANSWER: usize = 512;

/// Encodes a DNS query for the IPv4 addresses of a name (RFC 1035, section 4).
pub(crate) fn question(labels: &[&str]) -> Vec<u8> {
    // Any ID; recursion desired; one question.
    let mut question = vec![7, 7, 1, 0, 0, 1, 0, 0, 0, 0, 0, 0];
    for label in labels {
        question.extend(u8::try_from(label.len()));
        question.extend(label.as_bytes());
    }
    // End of the name, type A, class IN.
    question.extend([0, 0, 1, 0, 1]);
    question
}

/// Answered queries, and those that were lost.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Answers {
    /// With at least one record.
    pub(crate) good: u32,
    /// Without an answer in time.
    pub(crate) lost: u32,
}

/// Asks `resolver` for the addresses of a name from this namespace, as fast as it answers.
pub(crate) fn ask(
    from: &Netns,
    resolver: SocketAddr,
    labels: &[&str],
    time: Duration,
) -> anyhow::Result<Answers> {
    let question = question(labels);
    let client = || from.run_in(|| ask_from_here(resolver, &question, time))?;
    let answers = thread::scope(|scope| {
        [(); CLIENTS]
            .map(|()| scope.spawn(client))
            .map(|client| client.join().ok().context("a client panicked"))
    });
    let mut all = Answers::default();
    for one in answers {
        let one = one??;
        all.good += one.good;
        all.lost += one.lost;
    }
    Ok(all)
}

fn ask_from_here(resolver: SocketAddr, question: &[u8], time: Duration) -> anyhow::Result<Answers> {
    let socket = UdpSocket::bind((Ipv4Addr::UNSPECIFIED, 0))?;
    socket.connect(resolver)?;
    socket.set_read_timeout(Some(LOST))?;
    let (start, mut answers, mut buffer) = (Instant::now(), Answers::default(), [0; ANSWER]);
    let send = || (0..WINDOW).try_for_each(|_| socket.send(question).map(drop));
    send()?;
    while start.elapsed() < time {
        match socket.recv(&mut buffer) {
            Ok(length) => {
                let answer = buffer.get(..length).unwrap_or_default();
                ensure!(has_records(answer), "no address in the answer {answer:?}");
                answers.good += 1;
                socket.send(question)?;
            }
            Err(error) if is_timeout(&error) => {
                answers.lost += u32::try_from(WINDOW)?;
                send()?;
            }
            Err(error) => return Err(error.into()),
        }
    }
    Ok(answers)
}

fn is_timeout(error: &io::Error) -> bool {
    matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::TimedOut)
}

/// Reads the code and the number of answers from the header (RFC 1035, section 4.1.1).
fn has_records(answer: &[u8]) -> bool {
    let [_, _, _, flags, _, _, high, low, ..] = answer else {
        return false;
    };
    flags & 0x0f == 0 && u16::from_be_bytes([*high, *low]) > 0
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_question_names_the_tasks_of_a_service() {
        let question = question(&["tasks", "web"]);
        assert_eq!(question[12..], *b"\x05tasks\x03web\0\0\x01\0\x01");
    }

    #[test]
    fn only_an_answer_with_an_address_counts() {
        let header = |code, answers| [7, 7, 0x81, code, 0, 1, 0, answers, 0, 0, 0, 0];
        assert!(has_records(&header(0x80, 1)));
        assert!(!has_records(&header(0x80, 0)));
        assert!(!has_records(&header(0x83, 1)), "no such name");
        assert!(!has_records(&[7]));
    }
}
