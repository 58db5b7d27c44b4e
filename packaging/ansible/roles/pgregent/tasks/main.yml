---
- name: Check the variables
  ansible.builtin.assert:
    quiet: true
    that:
      - inventory_hostname in groups.get(pgregent_group, [])
      - ansible_play_batch is subset(groups[pgregent_group])
      - pgregent_package is defined and pgregent_package.endswith(('.deb', '.rpm'))
      - pgregent_witness | bool or pgregent_postgresql_version is defined
    fail_msg: >-
      The play's hosts must be in the group {{ pgregent_group }}, pgregent_package must name a .deb or .rpm file,
      and pgregent_postgresql_version must be set.

- name: Check that no key would be logged
  ansible.builtin.assert:
    quiet: true
    that: pgregent_backup_options | select('search', '-(key|secret|token)$|-pass') | list == []
    fail_msg: Keys and passphrases belong in pgregent_backup_keys, not in pgregent_backup_options.
  when: pgregent_has_backups | bool

# Also those that --limit or serial leave out: any of them may have the cluster.
- name: Look at each host of the group  # noqa: run-once[task]
  pgregent_info:
  delegate_to: "{{ item }}"
  loop: "{{ groups[pgregent_group] }}"
  run_once: true
  ignore_unreachable: true
  ignore_errors: true  # Without it, run_once ends the play even for an ignored host.
  register: pgregent_survey

- name: Decide which hosts to set up, and in which order  # noqa: run-once[task]
  ansible.builtin.set_fact:
    pgregent_plan: "{{ pgregent_survey.results | pgregent_decide(ansible_play_batch, pgregent_cluster, pgregent_flags) }}"
  vars:
    pgregent_flags: >-
      {{ groups[pgregent_group] | map('extract', hostvars) | map(attribute='pgregent_witness', default=false)
         | map('bool') | list }}
  run_once: true

- name: Stop where it is not safe to go on
  ansible.builtin.fail:
    msg: "{{ pgregent_plan.refusals[inventory_hostname] }}"
  when: inventory_hostname in pgregent_plan.refusals

- name: Make a directory for the package
  ansible.builtin.file:
    path: "{{ pgregent_cache }}"
    state: directory
    mode: "0755"

- name: Copy the package
  ansible.builtin.copy:
    src: "{{ pgregent_package }}"
    dest: "{{ pgregent_package_copy }}"
    mode: "0644"
  register: pgregent_copy

- name: Install the packages
  ansible.builtin.include_tasks: "{{ pgregent_format }}.yml"

- name: Set up one host at a time
  ansible.builtin.include_tasks: "{{ 'join.yml' if pgregent_turn.needs_token else 'set_up.yml' }}"
  loop: "{{ pgregent_plan.turns | selectattr('host', 'in', ansible_play_batch) }}"
  loop_control:
    loop_var: pgregent_turn
    label: "{{ pgregent_turn.host }}"

- name: Set up the backups, from one database host
  pgregent_backup:
    cluster: "{{ pgregent_cluster }}"
    repo: "{{ pgregent_backup_repo }}"
    options: "{{ pgregent_backup_options }}"
    keys: "{{ pgregent_backup_keys }}"
    stanza: "{{ pgregent_backup_stanza }}"
    keep: "{{ pgregent_backup_keep | string }}"
    every: "{{ pgregent_backup_every | string }}"
    at: "{{ pgregent_backup_at }}"
    full_every: "{{ pgregent_backup_full_every }}"
    prove_every: "{{ pgregent_backup_prove_every | string }}"
  vars:
    ansible_pipelining: true  # Otherwise the keys travel in a file.
    pgregent_witnesses: >-
      {{ ansible_play_batch | map('extract', hostvars) | map(attribute='pgregent_witness', default=false)
         | map('bool') | list }}
  when:
    - pgregent_needs_pgbackrest | bool
    - inventory_hostname == ansible_play_batch[pgregent_witnesses.index(false)]
