global:
  scrape_interval: 1s
scrape_configs:
  - job_name: tasks
    dockerswarm_sd_configs:
      - {host: "unix:///var/run/docker.sock", role: tasks, refresh_interval: 1s}
    relabel_configs:
      - {source_labels: [__meta_dockerswarm_task_desired_state], regex: running, action: keep}
      - {source_labels: [__meta_dockerswarm_service_label_prometheus_job], regex: .+, action: keep}
      - {source_labels: [__meta_dockerswarm_task_container_id], target_label: container}
  - job_name: containers
    docker_sd_configs:
      - {host: "unix:///var/run/docker.sock", refresh_interval: 1s}
    relabel_configs:
      - {source_labels: [__meta_docker_network_name], regex: tools_proxy, action: keep}
      - source_labels: [__meta_docker_container_label_com_docker_swarm_service_name]
        regex: tools_site
        action: keep
      - {source_labels: [__meta_docker_container_id], target_label: container}
