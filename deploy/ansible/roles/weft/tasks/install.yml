- name: Check that there is a package
  ansible.builtin.assert:
    that: weft_package | length > 0 or weft_apt_repository | length > 0
    fail_msg: Set weft_package to a file that "make package STATIC=1" built, or weft_apt_repository to a repository with Weft
    quiet: true

- name: Copy the package
  ansible.builtin.copy:
    src: "{{ weft_package }}"
    dest: /var/cache/weft.deb
    mode: "0644"
  when: weft_package | length > 0

# Docker changes the firewall of a node, which may be without an engine on purpose.
- name: Check whether the machine is a node already
  ansible.builtin.shell:
    cmd: if command -v weft >/dev/null; then weft cluster info --format json; else exit 127; fi
  register: weft_before
  changed_when: false
  check_mode: false
  failed_when: false

- name: Run the install script
  ansible.builtin.script:
    cmd: >-
      install.sh {{ '--from /var/cache/weft.deb' if weft_package | length > 0 else '--without-weft' }}
      {{ '--with-engine' if with_engine | bool and weft_upgrades is undefined else '' }}
      {{ '--with-restic' if weft_install_restic | bool else '' }}
    executable: sh
  vars:
    # A daemon that does not answer may be that of a node.
    is_new: "{{ weft_before.rc == 127 or weft_before.stdout is search('\"state\": *\"none\"') }}"
    with_engine: "{{ is_new if weft_install_engine == 'auto' else weft_install_engine }}"
  register: weft_installed
  # 3: only restic is missing or too old.
  failed_when: weft_installed.rc not in [0, 3]
  changed_when: "weft_installed.stdout is search('install.sh: (installing|starting) ')"

- name: Add the repository
  ansible.builtin.apt_repository:
    repo: "{{ weft_apt_repository }}"
    filename: weft
  when: weft_package | length == 0

- name: Install the package from the repository
  ansible.builtin.apt:
    name: weft
    state: "{{ weft_apt_state | default('present') }}"
    update_cache: true
    install_recommends: false
    lock_timeout: 600
  when:
    - weft_package | length == 0
    - not ansible_check_mode
