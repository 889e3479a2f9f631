//! Compiles a rule into the kernel's expressions.
//!
//! The kernel has sixteen registers of four bytes. A rule's expressions are independent of each
//! other, so each starts again at the first register.

use super::dependencies::KnownHeaders;
use super::expr::{Destination, Expr, Reject, Source, Target, Verdict};
use super::field::{Base, Field, Load, Needs};
use super::object::Family;
use super::value::Value;
use super::wire::Wire;
use crate::nft::set_user_data::base_number;

const LIST_ELEMENT: u16 = 1;
/// The first of the four-byte registers.
pub(super) const FIRST: u32 = 8;
/// Number of four-byte registers.
const REGISTERS: usize = 16;
/// Name of an anonymous set: the kernel fills in the number.
pub(super) const ANONYMOUS: &str = "__set%d";

/// Writes one rule's expressions.
#[derive(Debug)]
pub(super) struct Compiler<'a> {
    pub(super) wire: &'a mut Wire,
    pub(super) family: Family,
    pub(super) known: KnownHeaders,
    /// Ids of the anonymous sets this rule uses, in order.
    sets: std::vec::IntoIter<u32>,
}

impl<'a> Compiler<'a> {
    pub(super) fn new(wire: &'a mut Wire, family: Family, sets: Vec<u32>) -> Self {
        Self { wire, family, known: KnownHeaders::default(), sets: sets.into_iter() }
    }

    pub(super) fn rule(&mut self, exprs: &[Expr]) {
        for expr in exprs {
            self.expr(expr);
        }
    }

    fn expr(&mut self, expr: &Expr) {
        match expr {
            Expr::Compare { field, mask, differs, bytes } => {
                self.load(&[*field]);
                if let Some(mask) = mask {
                    self.mask(mask);
                }
                self.compare(*differs, bytes);
                if mask.is_none() && !differs {
                    self.learn(*field, bytes);
                }
            }
            Expr::AnyBit { field, bits } => {
                self.load(&[*field]);
                self.mask(&bits.to_ne_bytes());
                self.compare(true, &[0; 4]);
            }
            Expr::OneOf { field, .. } => {
                self.load(&[*field]);
                let id = self.sets.next();
                self.lookup(ANONYMOUS, id, false, false);
            }
            Expr::InSet { key, set, absent } => {
                self.load(key);
                self.lookup(set, None, *absent, false);
            }
            Expr::Write { target, source } => {
                if matches!(
                    target,
                    Target::EtherDestination | Target::EtherDestinationEnd | Target::EtherSource
                ) {
                    self.require(Needs::Ethernet);
                }
                if matches!(target, Target::UdpSourcePort | Target::UdpDestinationPort) {
                    self.require_l4(17);
                }
                match source {
                    Source::Value(value) => self.immediate(FIRST, value),
                    Source::Field(field) => {
                        self.load(&[*field]);
                    }
                    Source::Map { key, map } => {
                        self.load(key);
                        self.lookup(map, None, false, true);
                    }
                }
                self.write(*target);
            }
            Expr::Dnat(destination) => self.dnat(destination),
            Expr::SnatByMap { v6, map } => self.snat(*v6, map),
            Expr::Redirect(port) => {
                if let Some(port) = port {
                    self.immediate(FIRST, &Value::Port(*port));
                }
                self.emit("redir", |wire| {
                    if port.is_some() {
                        wire.number(1, FIRST);
                    }
                });
            }
            Expr::Masquerade => self.emit("masq", |_| {}),
            Expr::Reject(reject) => self.reject(*reject),
            Expr::HasSocket => {
                // The lookup ends the rule if it finds none. nft lists it only with a comparison.
                self.emit("socket", |wire| {
                    wire.number(1, 0); // transparent
                    wire.number(2, FIRST);
                });
                self.compare(true, &[2]);
            }
            Expr::ClampMss => self.clamp_mss(),
            Expr::Counter => self.emit("counter", |_| {}),
            Expr::Notrack => self.emit("notrack", |_| {}),
            Expr::Verdict(verdict) => self.verdict(verdict),
            Expr::AddToSet { key, set } => {
                self.load(key);
                self.emit("dynset", |wire| {
                    wire.text(1, set);
                    wire.number(3, 0); // add
                    wire.number(4, FIRST);
                });
            }
            Expr::Impossible(why) => self.wire.fault(why.clone()),
        }
    }

    /// Loads fields side by side, beginning with the first register.
    fn load(&mut self, fields: &[Field]) {
        for field in fields {
            self.require(field.needs());
        }
        let mut register = FIRST;
        let mut used = 0;
        for field in fields {
            used += field.width().div_ceil(4);
            if used > REGISTERS {
                self.wire.fault("a key is wider than the kernel's registers".to_owned());
                return;
            }
            self.load_one(*field, register);
            register = FIRST + u32::try_from(used).unwrap_or(u32::MAX);
        }
    }

    fn load_one(&mut self, field: Field, register: u32) {
        match field.load() {
            Load::Payload { base, offset } => self.emit("payload", |wire| {
                wire.number(1, register);
                wire.number(2, base_number(base));
                wire.number(3, offset);
                wire.number(4, u32::try_from(field.width()).unwrap_or(u32::MAX));
            }),
            Load::Meta(key) => self.emit("meta", |wire| {
                wire.number(2, key);
                wire.number(1, register);
            }),
            Load::Ct(key) => self.emit("ct", |wire| {
                wire.number(2, key);
                wire.number(1, register);
            }),
            Load::Fib => self.emit("fib", |wire| {
                wire.number(1, register);
                wire.number(2, 3); // result: the address type
                wire.number(3, 1 << 1); // of the destination
            }),
            Load::Number { random, modulus } => self.emit("numgen", |wire| {
                wire.number(1, register);
                wire.number(2, modulus);
                wire.number(3, u32::from(random));
                wire.number(4, 0);
            }),
            Load::Hash { of, modulus } => {
                self.load_one(*of, register);
                self.emit("hash", |wire| {
                    wire.number(1, register);
                    wire.number(2, register);
                    wire.number(3, u32::try_from(of.width()).unwrap_or(u32::MAX));
                    wire.number(4, modulus);
                    wire.number(7, 0); // jenkins
                });
            }
        }
    }

    fn mask(&mut self, mask: &[u8]) {
        self.emit("bitwise", |wire| {
            wire.number(1, FIRST);
            wire.number(2, FIRST);
            wire.number(3, u32::try_from(mask.len()).unwrap_or(u32::MAX));
            wire.nest(4, |wire| wire.bytes(1, mask));
            wire.nest(5, |wire| wire.bytes(1, &vec![0; mask.len()]));
        });
    }

    pub(super) fn compare(&mut self, differs: bool, bytes: &[u8]) {
        self.emit("cmp", |wire| {
            wire.number(1, FIRST);
            wire.number(2, u32::from(differs));
            wire.nest(3, |wire| wire.bytes(1, bytes));
        });
    }

    fn lookup(&mut self, set: &str, id: Option<u32>, absent: bool, map: bool) {
        self.emit("lookup", |wire| {
            wire.text(1, set);
            wire.number(2, FIRST);
            if map {
                wire.number(3, FIRST);
            }
            if let Some(id) = id {
                wire.number(4, id);
            }
            if absent {
                wire.number(5, 1);
            }
        });
    }

    fn immediate(&mut self, register: u32, value: &Value) {
        self.emit("immediate", |wire| {
            wire.number(1, register);
            wire.nest(2, |wire| wire.bytes(1, &value.encode()));
        });
    }

    fn write(&mut self, target: Target) {
        match target {
            Target::Mark => self.emit("meta", |wire| {
                wire.number(2, 3);
                wire.number(3, FIRST);
            }),
            Target::CtMark => self.emit("ct", |wire| {
                wire.number(2, 3);
                wire.number(4, FIRST);
            }),
            Target::CtOriginalZone => self.emit("ct", |wire| {
                wire.number(2, 17);
                wire.bytes(3, &[0]);
                wire.number(4, FIRST);
            }),
            Target::EtherDestination => self.write_link(0, 6),
            Target::EtherDestinationEnd => self.write_link(2, 4),
            Target::EtherSource => self.write_link(6, 6),
            Target::UdpSourcePort => self.write_udp_port(0),
            Target::UdpDestinationPort => self.write_udp_port(2),
        }
    }

    fn clamp_mss(&mut self) {
        self.emit("rt", |wire| {
            wire.number(1, FIRST);
            wire.number(2, 3); // the segment size
        });
        self.emit("byteorder", |wire| {
            wire.number(1, FIRST);
            wire.number(2, FIRST);
            wire.number(3, 1); // to network order
            wire.number(4, 2);
            wire.number(5, 2);
        });
        // The kernel never raises this option.
        self.emit("exthdr", |wire| {
            wire.number(7, FIRST);
            wire.bytes(2, &[2]); // maxseg
            wire.number(3, 2);
            wire.number(4, 2);
            wire.number(6, 1); // a TCP option
        });
    }

    fn write_udp_port(&mut self, offset: u32) {
        self.emit("payload", |wire| {
            wire.number(5, FIRST);
            wire.number(2, base_number(Base::Transport));
            wire.number(3, offset);
            wire.number(4, 2);
            // The kernel finds the checksum by the protocol. Given its offset instead, it would
            // also update a zero, which means "no checksum" in UDP.
            wire.number(6, 0);
            wire.number(7, 0);
            wire.number(8, 1);
        });
    }

    fn write_link(&mut self, offset: u32, length: u32) {
        self.emit("payload", |wire| {
            wire.number(5, FIRST);
            wire.number(2, base_number(Base::Link));
            wire.number(3, offset);
            wire.number(4, length);
            wire.number(6, 0); // no checksum covers a link-layer address
            wire.number(7, 0);
            wire.number(8, 0);
        });
    }

    fn dnat(&mut self, destination: &Destination) {
        let (v6, port) = match destination {
            Destination::Fixed(address, port) => (address.is_ipv6(), port.is_some()),
            Destination::Map { v6, port, .. } => (*v6, *port),
        };
        self.require(if v6 { Needs::Ip6 } else { Needs::Ip4 });
        let second = FIRST + if v6 { 4 } else { 1 };
        match destination {
            Destination::Fixed(address, port) => {
                self.immediate(FIRST, &Value::from(*address));
                if let Some(port) = port {
                    self.immediate(second, &Value::Port(*port));
                }
            }
            Destination::Map { key, map, .. } => {
                self.load(key);
                self.lookup(map, None, false, true);
            }
        }
        self.emit("nat", |wire| {
            wire.number(1, 1); // destination
            wire.number(2, if v6 { 10 } else { 2 });
            wire.number(3, FIRST);
            if port {
                wire.number(5, second);
            }
        });
    }

    fn snat(&mut self, v6: bool, map: &str) {
        self.load(&[if v6 { Field::Ip6Source } else { Field::Ip4Source }]);
        self.lookup(map, None, false, true);
        self.emit("nat", |wire| {
            wire.number(1, 0); // source
            wire.number(2, if v6 { 10 } else { 2 });
            wire.number(3, FIRST);
        });
    }

    fn reject(&mut self, reject: Reject) {
        let (kind, code) = match reject {
            Reject::TcpReset => {
                self.require_l4(6);
                (1, 0)
            }
            Reject::IcmpHostUnreachable => {
                self.require(Needs::Ip4);
                (0, 1)
            }
            Reject::Icmpv6AddressUnreachable => {
                self.require(Needs::Ip6);
                (0, 3)
            }
            Reject::HostUnreachable => (2, 2),
            Reject::PortUnreachable => (2, 1),
        };
        self.emit("reject", |wire| {
            wire.number(1, kind);
            wire.bytes(2, &[code]);
        });
    }

    fn verdict(&mut self, verdict: &Verdict) {
        let (code, chain): (i32, Option<&str>) = match verdict {
            Verdict::Drop => (0, None),
            Verdict::Accept => (1, None),
            Verdict::Jump(chain) => (-3, Some(chain)),
            Verdict::Goto(chain) => (-4, Some(chain)),
            Verdict::Return => (-5, None),
        };
        self.emit("immediate", |wire| {
            wire.number(1, 0);
            wire.nest(2, |wire| {
                wire.nest(2, |wire| {
                    wire.bytes(1, &code.to_be_bytes());
                    if let Some(chain) = chain {
                        wire.text(2, chain);
                    }
                });
            });
        });
    }

    pub(super) fn emit(&mut self, name: &str, data: impl FnOnce(&mut Wire)) {
        self.wire.nest(LIST_ELEMENT, |wire| {
            wire.text(1, name);
            wire.nest(2, data);
        });
    }
}
