variable "image" { type = string }
variable "replicas" { type = number }
variable "revision" { type = string }

job "web" {
  # As the others do. By default, Nomad fills one node before the next.
  spread {
    attribute = "${node.unique.id}"
    weight    = 100
  }

  group "web" {
    count = var.replicas

    update {
      max_parallel     = 10
      health_check     = "task_states"
      min_healthy_time = "1ms"
    }

    # MB: just more than the default size of the logs.
    ephemeral_disk {
      size = 101
    }

    task "web" {
      driver = "docker"
      config {
        image = var.image
      }
      env {
        V = var.revision
      }
      resources {
        cpu    = 10
        memory = 64
      }
    }
  }
}
