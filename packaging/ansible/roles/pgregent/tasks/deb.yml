---
- name: Install with apt
  environment:
    NEEDRESTART_SUSPEND: "1"  # Ubuntu would restart services after apt, on all hosts at once.
  block:
    - name: Update the package lists of a new host
      ansible.builtin.apt:
        update_cache: true
      changed_when: false
      when: inventory_hostname in pgregent_plan.new

    - name: Install PostgreSQL and PgBouncer
      ansible.builtin.apt:
        name:
          - postgresql-{{ pgregent_postgresql_version }}
          - pgbouncer
          - polkitd
      when: pgregent_needs_server | bool

    - name: Install nftables for the virtual address
      ansible.builtin.apt:
        name: nftables
      when: pgregent_needs_nftables | bool

    - name: Look for pgBackRest
      ansible.builtin.stat:
        path: /usr/bin/pgbackrest
        get_checksum: false
      register: pgregent_pgbackrest
      when: pgregent_needs_pgbackrest | bool

    - name: Install pgBackRest
      ansible.builtin.apt:
        name: pgbackrest
        update_cache: true
      when: pgregent_needs_pgbackrest | bool and not pgregent_pgbackrest.stat.exists

    - name: Install pgregent
      ansible.builtin.apt:
        deb: "{{ pgregent_package_copy }}"
      when: not (ansible_check_mode and pgregent_copy is changed)
