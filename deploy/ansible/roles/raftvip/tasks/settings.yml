- name: Read the cluster's settings
  ansible.builtin.command: raftvip set --json
  register: raftvip_in_force
  changed_when: false

# Only differences are set, because --prefer ends a transfer, and --timeout auto forgets pauses.
- name: Change the cluster's settings
  ansible.builtin.command:
    argv: [raftvip, set, --json, "--{{ flag }}={{ wanted }}"]
  loop: "{{ raftvip_settings | dict2items }}"
  vars:
    flag: "{{ item.key | replace('_', '-') }}"
    # YAML reads on and off as booleans.
    wanted: "{{ item.value | ternary('on', 'off') if item.value is boolean else '' if item.value is none else item.value }}"
    present: "{{ (raftvip_in_force.stdout | from_json).settings | selectattr('name', 'eq', flag) | first | default({'value': '', 'source': ''}) }}"
  when: (present.value != wanted if wanted != '' else present.source != 'default')
  register: raftvip_set
  changed_when: raftvip_set.rc == 0 and (raftvip_set.stdout | from_json).changed
  until: raftvip_set.rc != 4
  retries: "{{ raftvip_retries }}"
  delay: 1
