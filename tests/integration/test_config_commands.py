"""`pgregent config`, and the section postgresql of a specification, against real servers."""
import concurrent.futures
import json

import pytest

from lab import postgres
from lab.controllers import CLUSTER, Controllers
from lab.hosts import Lab, wait_for
from machines import Machine
from test_quick_start import TOKEN

# What is typed, and what the server then shows.
VALUES = {
    "Work_Mem=65536": "64MB",
    "jit=OFF": "off",
    "log_file_mode=0640": "0640",
    'search_path="$user", public, "it\'s"': '"$user", public, "it\'s"',
    "log_line_prefix='%m # \\\\ '": "%m # \\ ",
    "temp_tablespaces=": "",
    "myapp.code=010": "010",
}


@pytest.mark.on_request
def test_settings_arrive_as_typed_and_survive_other_operators_and_a_readoption(lab: Lab) -> None:
    servers = postgres.cluster(lab)
    group = Controllers(lab, agents=True, keeps_journal=False)
    group.start()
    group.apply(*servers)
    wait_for(group.is_whole, "all standbys stream", every=0.3)

    def shown(name: str) -> set[str]:
        return {server.value(f"SHOW {name}") for server in servers}

    plan = group.cli("config", "set", "max_connections=123", "--dry-run")
    assert [[it["restart"] for it in node["parameters"]] for node in plan["nodes"]] == [[True]] * 3
    assert group.cli("config", "set", "work_mem=lots", expect=3)["reason_code"] == "settings_rejected"
    assert group.cli("config", "history") == []

    assert group.cli("config", "set", *VALUES)["outcome"]["state"] == "applied"
    assert {typed: shown(typed.partition("=")[0]) for typed in VALUES} == {
        typed: {value} for typed, value in VALUES.items()}

    rule = "host all former all reject"
    changes = [("lock_timeout=7min",), ("--hba", rule), ("work_mem=8MB", "--node", servers[2].name)]
    with concurrent.futures.ThreadPoolExecutor() as pool:
        list(pool.map(lambda words: group.cli("config", "set", *words), changes))
    assert shown("lock_timeout") == {"7min"}
    assert [server.value("SHOW work_mem") for server in servers] == ["64MB", "64MB", "8MB"]
    declared = group.cli("config", "get")
    assert declared["hba"] == [rule]

    path = group.operator.directory / "saved.yaml"
    path.write_text(group.run("spec").stdout)
    assert group.cli("apply", "-f", path)["changes"] == []
    group.cli("forget", CLUSTER, "--yes")
    assert group.cli("apply", "-f", path)["settings"]["outcome"]["state"] == "applied"
    assert group.cli("config", "get") == declared

    group.cli("config", "unset", "lock_timeout", "--hba", rule)
    assert shown("lock_timeout") == {"0"}
    assert "hba" not in group.cli("config", "get")

    # Without the saved specification, the first change must not erase the rest unnoticed.
    group.cli("config", "set", "--hba", rule)
    group.cli("forget", CLUSTER, "--yes")
    group.apply(*servers)
    wait_for(group.is_whole, "all standbys stream", every=0.3)
    refusal = group.cli("config", "set", "lock_timeout=1min", expect=3)
    assert rule in refusal["detail"] and "work_mem" in refusal["detail"], refusal
    assert shown("myapp.code") == {"010"}
    group.cli("config", "set", "lock_timeout=1min", "--force")
    assert shown("work_mem") == {"4MB"}


@pytest.mark.on_request
def test_init_imports_what_patroni_has_left_and_a_new_host_gets_it(lab: Lab) -> None:
    db1, db2 = (Machine(lab, f"db{number}", f"10.0.0.{10 + number}") for number in (1, 2))
    db1.install()
    db2.install()
    rule = "host all former all reject"
    parameters = {"work_mem": "9MB", "jit": False, "wal_keep_size": "1MB"}
    dynamic = {"postgresql": {"parameters": parameters, "pg_hba": [rule]}}
    db1.run(f"""echo '{json.dumps(dynamic)}' >{db1.data}/patroni.dynamic.json
                printf '%s\\n' 'work_mem = 9MB' 'jit = False' 'wal_keep_size = 1MB' >>{db1.etc}/postgresql.conf
                sed -i '1i {rule}' {db1.etc}/pg_hba.conf""")
    assert "Declare Patroni" not in db1.run("pgregent init --dry-run --no-import")
    output = db1.run("pgregent init --yes")
    assert "Not imported from Patroni: wal_keep_size" in output
    db2.run("pgregent join --yes", typed=TOKEN.search(output)[1])
    assert json.loads(db2.run("pgregent config get --json")) == {
        "parameters": {"work_mem": "9MB", "jit": "off"}, "hba": [rule]}
    wait_for(lambda: [node["settings_version"] for node in db1.status()["nodes"]] == [1, 1], "both have it", every=0.5)
    wait_for(lambda: db1.status()["settings"]["state"] == "applied", "its trial is over", every=0.5)
