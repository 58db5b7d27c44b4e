---
pgregent_format: "{{ 'rpm' if pgregent_package.endswith('.rpm') else 'deb' }}"
pgregent_cache: /var/cache/pgregent-ansible
pgregent_package_copy: "{{ pgregent_cache }}/pgregent.{{ pgregent_format }}"
# On a host that is set up, the server's packages are the operator's: an upgrade of them restarts it.
pgregent_needs_server: "{{ inventory_hostname in pgregent_plan.new and not pgregent_witness | bool }}"
pgregent_needs_nftables: "{{ pgregent_vip not in ('', 'none', none) and not pgregent_witness | bool }}"
pgregent_has_backups: "{{ pgregent_backup_repo not in ('', none) }}"
pgregent_needs_pgbackrest: "{{ pgregent_has_backups | bool and not pgregent_witness | bool }}"
