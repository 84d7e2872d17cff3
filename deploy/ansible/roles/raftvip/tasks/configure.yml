# A witness's file has no instances, so a voter must not get it.
- name: Check the role
  ansible.builtin.import_tasks: role.yml

- name: Write the cluster secret
  ansible.builtin.copy:
    content: "{{ raftvip_secret | trim }}\n"
    dest: /etc/raftvip/secret
    owner: root
    mode: "0600"
  no_log: true
  diff: false

- name: Write the configuration
  ansible.builtin.template:
    src: raftvip.conf.j2
    dest: /etc/raftvip/raftvip.conf
    owner: root
    mode: "0640"
    validate: raftvip check-config %s

- name: Start the daemon
  ansible.builtin.systemd:
    name: raftvip
    enabled: true
    state: started

- name: Put the configuration into force
  when: not ansible_check_mode
  block:
    - name: Wait for the cluster
      ansible.builtin.import_tasks: wait.yml

    # No handler: a reload must also happen where an earlier play wrote the file and then failed.
    # Reloading a file that is in force changes nothing.
    - name: Reload
      ansible.builtin.command: raftvip reload --json
      register: raftvip_reload
      vars:
        result: "{{ raftvip_reload.stdout | default('{}', true) | from_json }}"
      changed_when: "'here' in result or 'changes' in result"
      # Exit code 4: an election is under way, such as after the reload of the node before.
      until: raftvip_reload.rc != 4
      retries: "{{ raftvip_retries }}"
      delay: 1
      throttle: 1

    - name: Restart one node at a time, where a setting needs it
      ansible.builtin.include_tasks: rolling.yml
      vars:
        raftvip_step: restart.yml
      loop: "{{ ansible_play_batch }}"
      loop_control: {loop_var: raftvip_turn}
      when:
        - raftvip_turn == inventory_hostname
        - raftvip_reload.stdout is search('takes effect when the daemon is started again')

    - name: Check the role again, in case the daemon was stopped
      ansible.builtin.import_tasks: role.yml

    - name: Apply the cluster's settings
      ansible.builtin.import_tasks: settings.yml
      when: raftvip_settings | length > 0 and inventory_hostname == ansible_play_batch | first
