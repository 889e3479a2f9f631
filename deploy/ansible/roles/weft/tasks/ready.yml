# With autolock, a manager waits for "weft cluster unlock" after each start of its daemon.
- name: Wait until the node is part of the cluster
  ansible.builtin.command: weft cluster info --format json
  register: weft_info
  until: weft_info.rc == 0 and (weft_info.stdout | from_json).state in ['manager', 'worker']
  retries: 60
  delay: 2
  changed_when: false

- name: Wait until the node is ready, and all managers are reachable
  ansible.builtin.command: weft node ls --format json
  delegate_to: "{{ weft_member }}"
  register: weft_nodes
  vars:
    nodes: "{{ weft_nodes.stdout | from_json }}"
    id: "{{ (weft_info.stdout | from_json).node_id }}"
  until: >-
    weft_nodes.rc == 0
    and nodes | selectattr('id', '==', id) | selectattr('status', '==', 'ready') | length == 1
    and nodes | selectattr('manager', '==', 'unreachable') | length == 0
  retries: 60
  delay: 2
  changed_when: false
