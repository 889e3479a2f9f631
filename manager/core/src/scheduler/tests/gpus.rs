//! Which task gets which GPU.

use crate::fixture::*;
use crate::scheduler::plan;
use std::num::NonZeroU32;
use weft_proto::command::Change;
use weft_proto::object::{Node, Object, Service, Task};
use weft_proto::spec::{Gpu, GpuRequest, GpuSelection};
use weft_proto::task_state::{DesiredState, TaskState};
use weft_proto::time::Timestamp;

const ONE: GpuSelection = GpuSelection::Count(NonZeroU32::MIN);

fn name_of(id: u32) -> String {
    format!("nvidia.com/gpu={id}")
}

fn node_with(gpus: u32) -> Node {
    let mut node = node(1);
    let gpu = |id| Gpu { name: name_of(id), aliases: Vec::new() };
    node.description.gpus = (0..gpus).map(gpu).collect();
    node
}

fn wanting(number: u8, devices: GpuSelection) -> Service {
    let mut service = service(number, 3);
    service.spec.task.options.gpus = Some(GpuRequest { driver: None, devices });
    service
}

fn pending(id: u8, service: &Service) -> Task {
    task(id.into(), service).slot(id.into()).state(TaskState::Pending)
}

fn holding(id: u8, service: &Service, gpu: u32) -> Task {
    let task = pending(id, service).state(TaskState::Running).on(&node(1));
    Task { gpus: vec![name_of(gpu)], ..task }
}

/// Plans for a node with `gpus` and one without. Returns the GPUs of each pending task, or why it
/// waits.
fn placed(gpus: u32, services: &[&Service], tasks: Vec<Task>) -> Vec<String> {
    let mut objects = vec![cluster().into(), node_with(gpus).into(), node(2).into()];
    objects.extend(services.iter().map(|service| Object::from((*service).clone())));
    objects.extend(tasks.into_iter().map(Object::from));
    let outcome = |change| {
        let Change::Put { object: Object::Task(task), .. } = change else { panic!("{change:?}") };
        match task.node {
            Some(_) => task.gpus.join(" ").replace("nvidia.com/gpu=", ""),
            None => task.status.message.clone(),
        }
    };
    plan(&state(objects), Timestamp::default()).into_iter().map(outcome).collect()
}

const WAITS: &str = "no suitable node: 1 without 1 GPU in a CDI file, 1 lacks 1 GPU (none free)";

#[test]
fn no_two_tasks_reserve_the_same_gpu() {
    let train = wanting(1, ONE);
    let tasks = (1..=3).map(|id| pending(id, &train)).collect();
    assert_eq!(placed(2, &[&train], tasks), ["0", "1", WAITS]);
}

#[test]
fn a_gpu_is_free_only_once_its_task_has_ended() {
    let train = wanting(1, ONE);
    let stopping = Task { desired: DesiredState::Shutdown, ..holding(1, &train, 0) };
    assert_eq!(placed(1, &[&train], vec![stopping.clone(), pending(2, &train)]), [WAITS]);
    let ended = stopping.state(TaskState::Shutdown);
    assert_eq!(placed(1, &[&train], vec![ended, pending(2, &train)]), ["0"]);
}

#[test]
fn a_replacement_takes_over_the_gpu_of_its_predecessor_and_no_other() {
    let train = wanting(1, ONE);
    let replacement = Task { replaces: Some(task_id(2)), ..pending(3, &train).slot(2) };
    let tasks = vec![holding(1, &train, 0), holding(2, &train, 1), replacement];
    assert_eq!(placed(2, &[&train], tasks), ["1"]);
}

#[test]
fn tasks_without_a_count_share_and_reserve_nothing() {
    let (shared, train) = (wanting(1, GpuSelection::All), wanting(2, ONE));
    let tasks =
        vec![pending(1, &shared), pending(2, &shared), pending(3, &train), holding(4, &train, 0)];
    assert_eq!(placed(2, &[&shared, &train], tasks), ["0 1", "0 1", "1"]);
}
