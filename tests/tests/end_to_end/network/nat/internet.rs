//! Builds clusters whose nodes are in clouds, in homes, or directly on the rig's internet.

use anyhow::{Context, ensure};
use std::net::Ipv4Addr;
use std::thread;
use std::time::Instant;
use weft_rig::{Host, Nat, Output, Rig, Router, contract, subnet};
use weft_tests::{Cluster, Machines, weft_binary};

/// With guests, only the last nodes are guests: two cores do not keep up with more.
const MAX_GUESTS: usize = 4;

/// All clouds use one private network, and so do all homes.
const CLOUD_GATEWAY: Ipv4Addr = Ipv4Addr::new(172, 31, 0, 1);
const HOME_GATEWAY: Ipv4Addr = Ipv4Addr::new(192, 168, 1, 1);
const PROVIDER_GATEWAY: Ipv4Addr = Ipv4Addr::new(100, 64, 0, 1);

/// Where a node is. Except for a neighbour, it has a router of its own.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Place {
    Public,
    /// Behind 1:1 NAT; it advertises its public address.
    Cloud,
    /// Behind 1:1 NAT; it knows only its private address.
    UnadvertisedCloud,
    /// At 192.168.1.10, behind [`Nat::KeepsPorts`].
    Home,
    /// At the same address, behind [`Nat::AcceptsForItself`].
    OpenHome,
    /// At the same address, behind [`Nat::RandomPorts`].
    RandomHome,
    /// A home behind the NAT of its provider.
    TwoRouters,
    /// Behind the router of the previous node.
    Neighbour,
}

impl Place {
    fn nat(self) -> Option<Nat> {
        match self {
            Place::Public | Place::Neighbour => None,
            Place::Cloud | Place::UnadvertisedCloud => Some(Nat::OneToOne),
            Place::Home | Place::TwoRouters => Some(Nat::KeepsPorts),
            Place::OpenHome => Some(Nat::AcceptsForItself),
            Place::RandomHome => Some(Nat::RandomPorts),
        }
    }
}

#[derive(Debug)]
pub(super) struct Machine {
    pub(super) host: Host,
    /// For a neighbour, the place that it shares.
    pub(super) place: Place,
    /// Indexes of the routers between it and the internet, the nearest first.
    pub(super) routers: Vec<usize>,
    /// The address at which the internet reaches all of its ports.
    public: Option<Ipv4Addr>,
}

impl Machine {
    pub(super) fn name(&self) -> &str {
        self.host.name()
    }
}

/// Where a client sends requests for a node's published ports.
#[derive(Debug)]
pub(super) struct Entrance<'a> {
    pub(super) client: &'a Host,
    pub(super) client_addr: Ipv4Addr,
    pub(super) addr: Ipv4Addr,
}

#[derive(Debug)]
pub(super) struct Internet {
    /// Its nodes are the machines that have joined.
    pub(super) cluster: Cluster,
    /// `n1`, `n2`, and so on.
    pub(super) machines: Vec<Machine>,
    pub(super) routers: Vec<Router>,
}

#[expect(clippy::disallowed_methods, reason = "tests have no command line of their own")]
pub(super) fn setting(name: &str) -> Option<String> {
    std::env::var(name).ok().filter(|value| !value.is_empty())
}

pub(super) fn words(line: &str) -> Vec<&str> {
    line.split_whitespace().collect()
}

impl Internet {
    /// Creates a machine with a daemon at each place.
    pub(super) fn build(name: &str, kind: &Machines, places: &[Place]) -> anyhow::Result<Self> {
        let weft = weft_binary()?;
        let rig = Rig::internet(name, &weft)?;
        let cluster = Cluster {
            client: rig.client()?,
            rig,
            managers: Vec::new(),
            workers: Vec::new(),
            machines: kind.clone(),
            engine: None,
        };
        let mut net = Internet { cluster, machines: Vec::new(), routers: Vec::new() };
        for (index, place) in places.iter().enumerate() {
            let is_late = index + MAX_GUESTS >= places.len();
            net.add(*place, if is_late { kind } else { &Machines::Namespaces })?;
        }
        for machine in &net.machines {
            machine.host.wait_ready(net.cluster.timeout())?;
        }
        Ok(net)
    }

    fn add(&mut self, place: Place, kind: &Machines) -> anyhow::Result<()> {
        let number = u8::try_from(self.machines.len() + 1)?;
        let is_neighbour = place == Place::Neighbour;
        let (place, routers) = if is_neighbour {
            let previous = self.machines.last().context("the first node has no neighbour")?;
            (previous.place, previous.routers.clone())
        } else {
            (place, self.add_routers(place, number)?)
        };
        let in_cloud = place.nat() == Some(Nat::OneToOne);
        let last_byte = if in_cloud || is_neighbour { 10 + number } else { 10 };
        let router = routers.first().map(|index| &self.routers[*index]);
        let guest = match kind {
            Machines::Namespaces => None,
            Machines::Guests(config) => Some(config),
        };
        let behind = router.map(|router| (router, last_byte));
        let host = self.cluster.rig.routed_host(&format!("n{number}"), guest, behind)?;
        let public = match router {
            None => Some(host.addr()),
            Some(router) if in_cloud => {
                let public = subnet::address(subnet::INTERNET, 100 + number);
                router.map(&host, public)?;
                Some(public)
            }
            Some(_) => None,
        };
        host.start_daemon()?;
        self.machines.push(Machine { host, place, routers, public });
        Ok(())
    }

    fn add_routers(&mut self, place: Place, number: u8) -> anyhow::Result<Vec<usize>> {
        let Some(nat) = place.nat() else {
            return Ok(Vec::new());
        };
        let rig = &self.cluster.rig;
        let provider = (place == Place::TwoRouters)
            .then(|| rig.router(&format!("provider{number}"), nat, PROVIDER_GATEWAY, None))
            .transpose()?;
        let gateway = if nat == Nat::OneToOne { CLOUD_GATEWAY } else { HOME_GATEWAY };
        let behind = provider.as_ref().map(|provider| (provider, 2));
        let router = rig.router(&format!("router{number}"), nat, gateway, behind)?;
        let first = self.routers.len();
        self.routers.push(router);
        self.routers.extend(provider);
        Ok((first..self.routers.len()).collect())
    }

    /// Makes a cluster of the first machines. The workers join at the same time.
    pub(super) fn form(&mut self, managers: usize, workers: usize) -> anyhow::Result<()> {
        let first = &self.machines[0];
        let addr =
            if first.place == Place::Cloud { self.outer_addr(first) } else { first.host.addr() };
        first.host.weft_ok(&contract::init(&addr.to_string()))?;
        let (managers, rest) = self.machines.split_at(managers);
        let workers = &rest[..workers];
        let join = |machine: &Machine, role: &str| -> anyhow::Result<()> {
            let output = self.join(machine, role)?;
            ensure!(output.success(), "{}: {}", machine.name(), output.combined());
            Ok(())
        };
        managers.iter().skip(1).try_for_each(|manager| join(manager, "manager"))?;
        thread::scope(|scope| -> anyhow::Result<()> {
            let mut joins = Vec::new();
            for worker in workers {
                let join = &join;
                joins.push(scope.spawn(move || join(worker, "worker")));
            }
            joins
                .into_iter()
                .try_for_each(|thread| thread.join().ok().context("a join panicked")?)
        })?;
        self.cluster.managers = managers.iter().map(|machine| machine.host.clone()).collect();
        self.cluster.workers = workers.iter().map(|machine| machine.host.clone()).collect();
        Ok(())
    }

    /// Runs `cluster join` through `n1`, at the address that a user would give.
    pub(super) fn join(&self, machine: &Machine, role: &str) -> anyhow::Result<Output> {
        let manager = &self.machines[0];
        let token = manager.host.weft_ok(&contract::join_token(role))?;
        let is_near = machine.routers == manager.routers;
        let addr = if is_near { manager.host.addr() } else { self.outer_addr(manager) };
        let mut line = format!("cluster join --token {} {addr}", token.trim());
        if machine.place == Place::Cloud {
            line = format!("{line} --advertise-addr {}", self.outer_addr(machine));
        }
        let started = Instant::now();
        let output = machine.host.weft(&words(&line))?;
        println!(
            "{} ({:?}): the join took {:.1?}",
            machine.name(),
            machine.place,
            started.elapsed()
        );
        Ok(output)
    }

    /// The machines that are nodes of the cluster.
    pub(super) fn nodes(&self) -> Vec<&Machine> {
        self.machines.iter().filter(|machine| self.cluster.node(machine.name()).is_ok()).collect()
    }

    pub(super) fn machine(&self, name: &str) -> anyhow::Result<&Machine> {
        let found = self.machines.iter().find(|machine| machine.name() == name);
        found.with_context(|| format!("no machine {name}"))
    }

    /// The nearest router of a machine that has one.
    pub(super) fn router(&self, machine: &Machine) -> &Router {
        &self.routers[machine.routers[0]]
    }

    /// The address that the internet sees a machine's packets come from.
    pub(super) fn outer_addr(&self, machine: &Machine) -> Ipv4Addr {
        let of_router = || machine.routers.last().map(|index| self.routers[*index].outer_addr());
        machine.public.or_else(of_router).unwrap_or(machine.host.addr())
    }

    /// Homes forward no ports, so their client is their router.
    pub(super) fn entrance(&self, machine: &Machine) -> Entrance<'_> {
        if let Some(addr) = machine.public {
            let client = &self.cluster.client;
            return Entrance { client, client_addr: client.addr(), addr };
        }
        let router = self.router(machine);
        Entrance {
            client: router.host(),
            client_addr: router.inner_addr(),
            addr: machine.host.addr(),
        }
    }

    /// Runs a command line without quotes on a manager.
    pub(super) fn weft(&self, line: &str) -> anyhow::Result<String> {
        Ok(self.cluster.first_manager().weft_ok_within(self.cluster.timeout(), &words(line))?)
    }

    /// Repeats a check until it passes. After the timeout, the error includes its last failure.
    pub(super) fn wait<T>(
        &self,
        what: &str,
        mut check: impl FnMut() -> anyhow::Result<T>,
    ) -> anyhow::Result<T> {
        let mut last = String::new();
        let found =
            self.cluster.wait(what, || check().map_err(|error| last = format!("{error:#}")).ok());
        found.context(last)
    }
}
