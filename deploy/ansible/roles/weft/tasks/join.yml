- name: Get the state of the node
  ansible.builtin.command: weft cluster info --format json
  register: weft_info
  changed_when: false
  check_mode: false
  # A dry run has not installed it.
  failed_when: weft_info.rc != 0 and not ansible_check_mode

- name: Compare it with the inventory
  ansible.builtin.set_fact:
    weft_state: "{{ (weft_info.stdout | from_json).state if weft_info.rc == 0 else 'none' }}"
    weft_role: "{{ 'manager' if inventory_hostname in groups['weft_managers'] else 'worker' }}"

- name: Report what a run would do
  ansible.builtin.debug:
    msg: "This machine would join the cluster as a {{ weft_role }}"
  when:
    - ansible_check_mode
    - weft_state == 'none'
  changed_when: true

- name: Join the cluster
  when:
    - not ansible_check_mode
    - weft_state == 'none'
  block:
    - name: Get the address to join through
      ansible.builtin.command: weft cluster info --format json
      delegate_to: "{{ weft_member }}"
      register: weft_entry
      changed_when: false

    - name: Create a single-use join token
      ansible.builtin.command: weft cluster join-token {{ weft_role }} --ttl 10m --uses 1 --quiet
      delegate_to: "{{ weft_member }}"
      register: weft_token
      # A manager that is joining can cause an election.
      until: weft_token.rc == 0
      retries: 5
      changed_when: true
      no_log: true

    - name: Put the token where only root can read it
      ansible.builtin.copy:
        content: "{{ weft_token.stdout }}"
        dest: /run/weft/join-token
        mode: "0600"
      diff: false
      no_log: true

    - name: Join
      ansible.builtin.command:
        argv: "{{ ['weft', 'cluster', 'join', '--token-file', '/run/weft/join-token'] + address + [through] }}"
      vars:
        address: "{{ ['--advertise-addr', weft_advertise_addr] if weft_advertise_addr | length > 0 else [] }}"
        entry: "{{ weft_entry.stdout | from_json }}"
        through: "{{ entry.cluster.members | selectattr('node_id', '==', entry.node_id) | map(attribute='address') | first }}"
      changed_when: true
      # A slow machine may have joined, but not work yet: the same command checks again.
      register: weft_joined
      until: weft_joined.rc == 0
      retries: 5
      # Each new manager gets the log before the next one joins.
      throttle: "{{ 1 if weft_role == 'manager' else 0 }}"
  always:
    - name: Remove the token
      ansible.builtin.file:
        path: /run/weft/join-token
        state: absent

- name: Promote or demote the node
  ansible.builtin.command: >-
    weft node {{ 'promote' if weft_role == 'manager' else 'demote' }} {{ (weft_info.stdout | from_json).node_id }}
  delegate_to: "{{ weft_member }}"
  when:
    - weft_state in ['manager', 'worker']
    - weft_state != weft_role
  changed_when: true

- name: Wait for the node
  ansible.builtin.import_tasks: ready.yml
  when: not ansible_check_mode
