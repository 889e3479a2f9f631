# A web service with its network, secret and config, managed with OpenTofu or Terraform.
#
#   export DOCKER_HOST=unix:///run/weft/docker.sock   # on a manager
#   tofu init && tofu apply -var password=secret

terraform {
  required_providers {
    docker = {
      source = "kreuzwerker/docker"
    }
  }
}

variable "image" {
  description = "An image with BusyBox"
  default     = "busybox:1.37"
}

variable "password" {
  sensitive = true
}

locals {
  page = "<h1>Hello from Weft</h1>"
}

resource "docker_network" "shop" {
  name   = "shop"
  driver = "overlay"
}

# The provider replaces a secret or config whose data changes, so the new one needs another name.
resource "docker_secret" "password" {
  name = "password-v1"
  data = base64encode(var.password)

  lifecycle {
    create_before_destroy = true
  }
}

resource "docker_config" "page" {
  name = "page-${substr(sha256(local.page), 0, 8)}"
  data = base64encode(local.page)

  lifecycle {
    create_before_destroy = true
  }
}

resource "docker_service" "web" {
  name = "web"

  task_spec {
    container_spec {
      image   = var.image
      command = ["httpd", "-f", "-p", "80", "-h", "/www"]
      # As the first process of its container, this server would ignore SIGTERM.
      stop_signal = "SIGKILL"

      secrets {
        secret_id   = docker_secret.password.id
        secret_name = docker_secret.password.name
        file_name   = "/run/secrets/password"
      }

      configs {
        config_id   = docker_config.page.id
        config_name = docker_config.page.name
        file_name   = "/www/index.html"
      }

      healthcheck {
        test     = ["CMD", "wget", "-qO/dev/null", "http://127.0.0.1/"]
        interval = "5s"
      }
    }

    networks_advanced {
      id = docker_network.shop.id
    }

    placement {
      constraints = ["node.platform.os == linux"]

      platforms {
        architecture = "amd64"
        os           = "linux"
      }
    }
  }

  mode {
    replicated {
      replicas = 2
    }
  }

  update_config {
    order          = "start-first"
    failure_action = "rollback"
  }

  endpoint_spec {
    ports {
      name           = "http"
      target_port    = 80
      published_port = 8080
    }
  }

  # Waits for the tasks, and fails if the update is rolled back.
  converge_config {
    timeout = "3m"
  }
}
