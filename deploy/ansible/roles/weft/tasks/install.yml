- name: Check that there is a package
  ansible.builtin.assert:
    that: weft_package | length > 0 or weft_apt_repository | length > 0
    fail_msg: Set weft_package to a file that "make package" built, or weft_apt_repository to a repository with Weft
    quiet: true

- name: Copy the package
  ansible.builtin.copy:
    src: "{{ weft_package }}"
    dest: /var/cache/weft.deb
    mode: "0644"
  register: weft_copied
  when: weft_package | length > 0

- name: Install the copied package
  ansible.builtin.apt:
    deb: /var/cache/weft.deb
  when:
    - weft_package | length > 0
    # A dry run has not copied it.
    - not (ansible_check_mode and weft_copied is changed)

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
  when:
    - weft_package | length == 0
    - not ansible_check_mode

# The package only recommends it, and apt may be set up to ignore that.
- name: Install restic, for backups
  ansible.builtin.apt:
    name: restic
    cache_valid_time: 86400
  when: weft_install_restic | bool
