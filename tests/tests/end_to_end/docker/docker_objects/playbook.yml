# A service and its dependencies, as in a typical playbook.
- hosts: localhost
  gather_facts: false
  tasks:
    - community.docker.docker_network:
        name: ansible_inner
        driver: overlay
        attachable: true
    - community.docker.docker_secret:
        name: ansible_pw
        data: hunter2
    - community.docker.docker_config:
        name: ansible_page
        data: "a page\n"
    - community.docker.docker_swarm_service:
        name: ansible_web
        image: site:1
        resolve_image: false
        replicas: 2
        networks: [ansible_inner]
        publish:
          - {published_port: 8083, target_port: 80}
        env: {ROLE: "{{ role | default('old') }}"}
        labels: {tier: front}
        container_labels: {owner: ansible}
        placement: {constraints: [node.role==worker]}
        healthcheck: {test: [CMD, sh, -c, "exit 0"], interval: 1s, timeout: 5s, retries: 3}
        limits: {memory: 64M}
        secrets: [{secret_name: ansible_pw, filename: pw}]
        configs: [{config_name: ansible_page, filename: /www/cgi-bin/extra}]
        stop_grace_period: 1s
        read_only: false
        tty: false
        update_config: {parallelism: 1, delay: 0s, order: start-first, monitor: 500ms}
