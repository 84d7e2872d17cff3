- name: Check the types
  ansible.builtin.assert:
    that:
      - raftvip_vips is not string or not raftvip_vips
      - raftvip_services is not string or not raftvip_services
    fail_msg: raftvip_vips and raftvip_services must be lists, such as [haproxy]
    quiet: true

# The template writes these variables only into the instance that it makes of raftvip_vips.
- name: Check the variables of the instance
  when: not raftvip_vips and not raftvip_witness | bool
  block:
    - name: Check the services
      ansible.builtin.assert:
        that: not raftvip_services or raftvip_services is subset(raftvip_config | regex_findall('track_service[^{]*[{]([^}]*)') | join(' ') | split)
        fail_msg: raftvip_services needs raftvip_vips; write a track_service block into each instance of raftvip_config instead
        quiet: true
    - name: Check the priority
      ansible.builtin.assert:
        that: raftvip_priority | string == '100' or raftvip_config is search('priority[ \t]+' ~ raftvip_priority ~ '(?![0-9])')
        fail_msg: raftvip_priority needs raftvip_vips; write the priority into each instance of raftvip_config
        quiet: true
    - name: Check the scripts
      ansible.builtin.assert:
        that: item in raftvip_config | regex_findall('track_script[^{]*[{]([^}]*)') | join(' ') | split
        fail_msg: nothing tracks {{ item }} of raftvip_checks; name it in a track_script block of raftvip_config
        quiet: true
      loop: "{{ raftvip_checks | list }}"
      # An included file may track them, and the role does not read it.
      when: raftvip_config is not search('(?m)^[ \t]*include')

# One host applies the settings for all. hostvars has no variables of a play or a role, but has facts.
- name: Note the settings
  ansible.builtin.set_fact:
    raftvip_noted_settings: "{{ raftvip_settings }}"

- name: Compare the settings
  ansible.builtin.assert:
    that: not raftvip_settings or raftvip_noted_settings == hostvars[ansible_play_batch | first].raftvip_noted_settings
    fail_msg: raftvip_settings belongs to the cluster, and must be the same on all hosts
    quiet: true
