- name: Get the state of the node
  ansible.builtin.command: weft cluster info --format json
  register: weft_info
  changed_when: false
  check_mode: false

- name: Remove the node from the cluster
  when: (weft_info.stdout | from_json).state in ['manager', 'worker']
  block:
    - name: Drain the node
      ansible.builtin.command: weft node drain {{ (weft_info.stdout | from_json).node_id }} --wait
      delegate_to: "{{ (groups['weft_managers'] | difference([inventory_hostname]) + [inventory_hostname]) | first }}"
      changed_when: true

    - name: Leave the cluster
      ansible.builtin.command: weft cluster leave
      changed_when: true

- name: Remove the package and its state
  ansible.builtin.apt:
    name: weft
    state: absent
    purge: true
    lock_timeout: 600
