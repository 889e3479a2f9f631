global:
  scrape_interval: 2s
scrape_configs:
  - job_name: app
    dns_sd_configs:
      - names: [app]
        type: A
        port: 9100
        refresh_interval: 5s
