# All managers are queried, even those that --limit excludes: a reinstalled machine must not
# create a second cluster.
- name: Query the managers for an existing cluster
  ansible.builtin.command: weft cluster info --format json
  delegate_to: "{{ item }}"
  loop: "{{ groups['weft_managers'] }}"
  run_once: true # noqa: run-once[task]
  register: weft_asked
  changed_when: false
  check_mode: false
  failed_when: false
  ignore_unreachable: true

- name: Group the managers by state
  ansible.builtin.set_fact:
    weft_members: "{{ answers | selectattr('stdout', 'search', '\"state\": *\"manager\"') | map(attribute='item') }}"
    weft_free: "{{ answers | selectattr('stdout', 'search', '\"state\": *\"none\"') | map(attribute='item') }}"
  vars:
    answers: "{{ weft_asked.results | selectattr('stdout', 'defined') }}"

- name: Check that a manager responds, or that none is in a cluster
  ansible.builtin.assert:
    that: weft_members | length > 0 or weft_free | length == groups['weft_managers'] | length
    fail_msg: >-
      No active manager responds, and some may already be in a cluster. Run "weft cluster info" on them: a locked
      manager needs "weft cluster unlock".
    quiet: true
  when: not ansible_check_mode

- name: Choose the manager to join through
  ansible.builtin.set_fact:
    weft_member: "{{ (weft_members + groups['weft_managers']) | first }}"

# The output contains a token. An unlock key, if there is one, is shown by "weft cluster unlock-key".
- name: Create the cluster
  ansible.builtin.shell:
    cmd: "{{ (['weft', 'cluster', 'init'] + address + weft_init_options) | map('quote') | join(' ') }} >/dev/null"
  vars:
    address: "{{ ['--advertise-addr', weft_advertise_addr] if weft_advertise_addr | length > 0 else [] }}"
  when:
    - weft_members | length == 0
    - inventory_hostname == weft_member
  changed_when: true
