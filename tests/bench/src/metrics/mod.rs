//! Contains one module per metric.

pub(crate) mod p10_vip_updates;
pub(crate) mod p11_vxlan;
pub(crate) mod p12_wireguard_userspace;
pub(crate) mod p13_wireguard_kernel;
pub(crate) mod p14_dns;
pub(crate) mod p17_rolling_update;
pub(crate) mod p18_p19_state_size;
pub(crate) mod p1_write_throughput;
pub(crate) mod p20_join;
pub(crate) mod p21_service_create;
pub(crate) mod p22_http_requests;
pub(crate) mod p23_http_routes;
pub(crate) mod p24_scrape;
pub(crate) mod p25_container_start;
pub(crate) mod p26_route_soak;
pub(crate) mod p27_many_tasks;
pub(crate) mod p28_scale;
pub(crate) mod p29_image_push;
pub(crate) mod p2_write_latency;
pub(crate) mod p3_tail_latency;
pub(crate) mod p4_linearizable_reads;
pub(crate) mod p5_scheduling;
pub(crate) mod p6_leader_failover;
pub(crate) mod p7_node_failure;
pub(crate) mod p8_endpoint_propagation;
pub(crate) mod p9_vip_connections;
