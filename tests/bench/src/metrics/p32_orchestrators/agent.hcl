# A Nomad agent. nomad.rs fills in the words in capitals.
data_dir = "DATA_DIR"

# By default, Nomad asks its maker's update service, Consul, Vault and the metadata addresses of clouds. A benchmark must
# not: these settings and the denylist below stop it.
disable_update_check = true
consul {
  auto_advertise   = false
  server_auto_join = false
  client_auto_join = false
}

advertise {
  http = "ADDRESS"
  rpc  = "ADDRESS"
  serf = "ADDRESS"
}

server {
  enabled          = IS_SERVER
  bootstrap_expect = 3
  server_join {
    retry_join     = SERVERS
    retry_interval = "1s"
  }
}

client {
  enabled           = true
  servers           = SERVERS
  network_interface = "LINK"
  options = {
    "fingerprint.denylist" = "env_aws,env_gce,env_azure,env_digitalocean,consul,vault"
    "driver.allowlist"     = "docker"
  }

  # MHz, which not every virtual machine reports.
  cpu_total_compute = 10000

  # No garbage collection during a measurement.
  gc_max_allocs           = 1000
  gc_disk_usage_threshold = 99
}

plugin "docker" {
  config {
    endpoint = "unix://SOCKET"

    # There is no registry to get the image from again.
    gc {
      image = false
    }
  }
}
