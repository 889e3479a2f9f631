global:
  scrape_interval: 15s
rule_files: [weft.rules.yml]
scrape_configs:
  - job_name: weft
    dockerswarm_sd_configs:
      - {host: 'unix:///var/run/docker.sock', role: nodes, port: 2378}
    relabel_configs:
      - {source_labels: [__meta_dockerswarm_node_hostname], target_label: instance}
  - job_name: node
    dockerswarm_sd_configs:
      - {host: 'unix:///var/run/docker.sock', role: nodes, port: 9100}
    relabel_configs:
      - {source_labels: [__meta_dockerswarm_node_hostname], target_label: instance}
