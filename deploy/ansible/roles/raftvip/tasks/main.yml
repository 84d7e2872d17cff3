- name: Check the variables
  ansible.builtin.assert:
    that:
      - raftvip_package_format in ['deb', 'rpm']
      - raftvip_secret is match('[0-9a-fA-F]{64}$')
      - inventory_hostname in groups[raftvip_group] | default([])
    fail_msg: >-
      raftvip_package_file must name a .deb or .rpm file, raftvip_secret must be what "raftvip secret new"
      prints, and the host must be in the group {{ raftvip_group }}
    quiet: true

# Going on after one node has failed could stop a second voter.
- name: Bring the cluster to the state of the inventory
  any_errors_fatal: true
  block:
    - name: Refuse a variable that would have no effect
      ansible.builtin.import_tasks: effect.yml
    - name: Install
      ansible.builtin.import_tasks: install.yml
    - name: Configure
      ansible.builtin.import_tasks: configure.yml
      # In check mode a new machine has no raftvip that could be asked.
      when: not ansible_check_mode or raftvip_active.rc == 0
