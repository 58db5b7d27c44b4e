---
# Only what is missing, since dnf would upgrade a running server, and so restart it.
- name: Install PostgreSQL  # noqa: command-instead-of-module
  ansible.builtin.command:
    cmd: dnf install --assumeyes postgresql{{ pgregent_postgresql_version }}-server
    creates: /usr/pgsql-{{ pgregent_postgresql_version }}/bin/postgres
  when: pgregent_needs_server | bool

- name: Install PgBouncer  # noqa: command-instead-of-module
  ansible.builtin.command:
    cmd: dnf install --assumeyes pgbouncer
    creates: /usr/bin/pgbouncer
  when: pgregent_needs_server | bool

- name: Install nftables for the virtual address  # noqa: command-instead-of-module
  ansible.builtin.command:
    cmd: dnf install --assumeyes nftables
    creates: /usr/sbin/nft
  when: pgregent_needs_nftables | bool

- name: Install pgBackRest  # noqa: command-instead-of-module
  ansible.builtin.command:
    cmd: dnf install --assumeyes pgbackrest
    creates: /usr/bin/pgbackrest
  when: pgregent_needs_pgbackrest | bool

- name: Install pgregent
  when: not (ansible_check_mode and pgregent_copy is changed)
  environment:
    LC_ALL: C
  block:
    # dnf would replace a later release without a word.
    - name: Compare the package with the installed one  # noqa: command-instead-of-module
      ansible.builtin.command: rpm --upgrade --test --nodeps {{ pgregent_package_copy }}
      check_mode: false
      register: pgregent_trial
      changed_when: pgregent_trial.rc == 0
      failed_when:
        - pgregent_trial.rc != 0
        - "'is already installed' not in pgregent_trial.stderr or 'is newer than' in pgregent_trial.stderr"

    # The module takes an unsigned file only if it checks no signatures of the dependencies either.
    - name: Install the package  # noqa: command-instead-of-module
      ansible.builtin.command: dnf install --assumeyes {{ pgregent_package_copy }}
      changed_when: true
      when: pgregent_trial.rc == 0

# The RPMs create no cluster. The other hosts copy this one.
- name: Prepare the first server
  when:
    - inventory_hostname == pgregent_plan.founder and inventory_hostname in pgregent_plan.new
    - pgregent_init_options | select('match', '--data-dir|--service') | list == []
    - not ansible_check_mode
  vars:
    pgregent_major: "{{ pgregent_postgresql_version }}"
  block:
    - name: Ask the unit for its data directory  # noqa: command-instead-of-module
      ansible.builtin.command: systemctl show --property=Environment --value postgresql-{{ pgregent_major }}
      register: pgregent_environment
      changed_when: false

    - name: Run initdb
      ansible.builtin.command:
        cmd: /usr/pgsql-{{ pgregent_major }}/bin/postgresql-{{ pgregent_major }}-setup initdb
        creates: "{{ pgregent_environment.stdout | regex_findall('(?:^| )PGDATA=([^ ]+)') | last }}/PG_VERSION"

    - name: Start PostgreSQL
      ansible.builtin.systemd:
        name: postgresql-{{ pgregent_major }}
        state: started
