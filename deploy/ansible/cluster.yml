# Installs Weft and forms a cluster from the machines in the inventory. A second run changes nothing:
#   ansible-playbook -i inventory.yml cluster.yml
- name: Form the cluster
  hosts: weft_managers:weft_workers
  gather_facts: false
  become: true
  any_errors_fatal: true
  roles:
    - weft
