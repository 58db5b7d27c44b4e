"""Which tests on request belong to which part of the source. Both are patterns, as in a shell."""
import fnmatch
import os
from typing import NamedTuple

from testing.jobs import Job


class Area(NamedTuple):
    sources: str  # Of paths, in which * also matches a slash; or a directory without those below it.
    jobs: str  # Of the names of jobs, up to their first "+".

    def has_source(self, path: str) -> bool:
        return any(fnmatch.fnmatch(path, it) or os.path.dirname(path) == it for it in self.sources.split())

    def has_job(self, job: Job) -> bool:
        return any(fnmatch.fnmatch(job.name.partition("+")[0], pattern) for pattern in self.jobs.split())


# A change of the protocol meets these whatever else has changed.
PROOFS = Area("controller/core/* tests/model/* tests/sim/* docs/internals/protocol.md", "model mutants")

AREAS = {
    "failover": Area(
        "controller/core/* controller/act/* cluster/* jepsen/*",
        """conditions executor/* test_campaigns test_adoption test_backlog test_decisions test_delegation test_failover*
        test_operations test_ordinary_role test_production test_recovery test_replication test_restored_hosts
        test_skipped_checkpoint test_unknown_ground guides/test_operations_guide guides/test_switchover_guide"""),
    "detection": Area(
        "health/* controller/reconcilers/fitness/* controller/reconcilers/impostors/* agent/health/* agent/data/*",
        """test_detection test_disks test_half_working test_heavy test_impaired test_outages test_rest test_slowness
        test_storage test_watching"""),
    "controllers": Area(
        "base/* raftlog/* yaml/* controller controller/reconcilers controller/service/* web/*",
        """fuzz valgrind test_access_upgrade test_auditing test_controllers test_fips test_release_upgrade
        test_rolling_upgrade test_threat_model test_witness guides/test_lost_controllers_guide"""),
    "status": Area(
        "controller/diagnosis/* controller/reconcilers/hosts/* controller/reconcilers/path/* cli/* monitoring/*",
        """monitoring/* test_check_config test_dry_run test_host_facts test_ordinary_role test_path test_readiness
        test_status_truth guides/test_monitoring_guide guides/test_os_upgrade_guide"""),
    "routing": Area(
        "agent/routing/* agent/barrier/* agent/process/* agent/nocancel/* controller/reconcilers/agents/* vip/*",
        """test_agent test_availability test_commits test_crowded_ports test_direct_route test_drivers test_host_faults
        test_nocancel test_outages test_ports test_vip guides/test_clients_guide guides/test_vip_guide"""),
    "poolers": Area(
        "agent/pooler/* setup/pooler/* hooks/* controller/reconcilers/reads/*",
        """hooks/* systems/test_p* test_drivers test_fips test_many_clients test_pooled_route test_reads test_steering
        guides/test_load_balancer_guide guides/test_read_replicas_guide"""),
    "repair": Area(
        "agent agent/server/* agent/repair/* agent/deletion/* agent/discarded/* agent/worker/* hooks/scripts/ssh-node*",
        """hooks/test_node* test_discarded test_join_clone test_progress test_repair_at_size test_repair_safety
        test_skipped_checkpoint test_verification guides/test_repair_guide"""),
    "slots and archive": Area(
        "agent/wal/* controller/reconcilers/slots/* controller/reconcilers/archive/*",
        "systems/test_archive_* test_catch_up* test_cdc test_slots guides/test_cdc_guide"),
    "backups": Area(
        "agent/backup/* agent/repository/* cli/backup/* controller/reconcilers/backups/* tests/lab/restores/*",
        """monitoring/test_restorable test_backups* test_catch_up_backups test_cluster_restore* test_generated_restores
        test_restore test_repository_branches test_earlier_releases guides/test_backups_guide
        guides/test_restore_guide"""),
    "settings": Area(
        """agent/configure/* controller/reconcilers/drift/* controller/reconcilers/restart/*
        controller/reconcilers/runner/* controller/reconcilers/settings/*""",
        """hooks/test_node_settings test_config_commands test_declared_files test_drift test_restart test_role_rules
        test_settings test_stop_and_start guides/test_access_guide guides/test_maintenance_guide
        guides/test_settings_guide"""),
    "sites": Area(
        "controller/reconcilers/return/* setup/succession/* cli/setup/site_*",
        "test_*_site test_larger_layouts test_site_takeover test_witness guides/test_lost_site_guide"),
    "major upgrades": Area("agent/upgrade/* controller/reconcilers/upgrade/* cli/*upgrade*", "test_major_upgrade*"),
    "credentials": Area(
        "controller/reconcilers/passwords/* setup/credentials/* setup/invitation/* base/tls*",
        "test_certificate_* test_company_certificates test_rotate_passwords"),
    "set-up": Area(
        "cli/setup/* setup/*",
        """test_availability test_leave test_manual test_patroni* test_quick_start test_setup* test_takeover
        guides/test_adopt_guide guides/test_hosts_guide guides/test_without_pgregent_guide"""),
    "packages": Area(
        "agent/supervisor/* debian/* packaging/* setup/container/* tools/package tools/portable.py",
        "test_ansible test_container* test_debian_package test_packaging test_portable_packages test_rpm_hosts"),
    "lab": Area("tests/lab/*", "test_demo test_lab"),
}
