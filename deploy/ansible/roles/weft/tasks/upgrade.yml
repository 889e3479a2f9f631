- name: Choose another manager to query about this machine
  ansible.builtin.set_fact:
    weft_member: "{{ (groups['weft_managers'] | difference([inventory_hostname]) + [inventory_hostname]) | first }}"

- name: Check that the cluster is healthy
  ansible.builtin.import_tasks: ready.yml
  when: not ansible_check_mode

- name: Drain the node
  ansible.builtin.command: weft node drain {{ (weft_info.stdout | from_json).node_id }} --wait
  delegate_to: "{{ weft_member }}"
  when:
    - weft_reboot | bool
    - not ansible_check_mode
    - weft_nodes.stdout | from_json | selectattr('id', '==', (weft_info.stdout | from_json).node_id)
      | selectattr('availability', '==', 'active') | length == 1
  register: weft_drained
  changed_when: true

- name: Upgrade the package
  ansible.builtin.import_tasks: install.yml
  vars:
    weft_apt_state: latest
    weft_upgrades: true

- name: Reboot
  ansible.builtin.reboot:
  when: weft_reboot | bool

- name: Wait for the node
  ansible.builtin.import_tasks: ready.yml
  when: not ansible_check_mode

- name: Make the node active again
  ansible.builtin.command: weft node update {{ (weft_info.stdout | from_json).node_id }} --availability active
  delegate_to: "{{ weft_member }}"
  # Only if this run drained it, and not if it was already drained.
  when: weft_drained.rc is defined
  changed_when: true
