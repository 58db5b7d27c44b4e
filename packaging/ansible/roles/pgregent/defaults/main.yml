---
# See docs/reference/ansible.md. pgregent_package and pgregent_postgresql_version have no default.

# The cluster
pgregent_group: pgregent
pgregent_cluster: main
pgregent_vip: ""
pgregent_init_options: []

# Its backups. Without a repository, the role leaves them alone. Any other empty value keeps the cluster's.
pgregent_backup_repo: ""
pgregent_backup_options: {}
pgregent_backup_keys: {}
pgregent_backup_stanza: ""
pgregent_backup_keep: ""
pgregent_backup_every: ""
pgregent_backup_at: ""
pgregent_backup_full_every: ""
pgregent_backup_prove_every: ""

# Each host. An empty value leaves the choice to pgregent.
pgregent_name: ""
pgregent_address: ""
pgregent_site: ""
pgregent_witness: false
pgregent_join_options: []
