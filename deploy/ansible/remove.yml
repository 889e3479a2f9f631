# Gracefully removes a machine from the cluster, and uninstalls Weft. Then delete it from the inventory:
#   ansible-playbook -i inventory.yml remove.yml -e weft_node=n5
- name: Remove a machine
  hosts: "{{ weft_node | default('weft_node') }}"
  gather_facts: false
  become: true
  tasks:
    - name: Leave the cluster, and remove the package
      ansible.builtin.include_role:
        name: weft
        tasks_from: remove
