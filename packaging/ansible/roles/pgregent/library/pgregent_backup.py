#!/usr/bin/python
"""Runs `pgregent backup setup` if the cluster's backups are not as wished. A dry run tells that."""
import json
import os

from ansible.module_utils.basic import AnsibleModule

FLAGS = ("repo", "stanza", "keep", "every", "at", "full_every", "prove_every")
ARGUMENTS = {
    "cluster": {"required": True},
    "options": {"type": "dict", "default": {}},
    "keys": {"type": "dict", "default": {}, "no_log": True},
    **{flag: {} for flag in FLAGS},
}
INTERVALS = ("every_seconds", "full_every_seconds", "prove_every_seconds")


def config_text(module: AnsibleModule) -> str:
    lines = []
    for name, value in {**module.params["options"], **module.params["keys"]}.items():
        text = ("y" if value else "n") if isinstance(value, bool) else "" if value is None else str(value).strip()
        if "\n" in f"{name}{text}":
            module.fail_json(msg=f"the option {name} needs a value on one line")
        lines.append(f"{name}={text}")
    return "\n".join(["[global]", *lines])


def ask(module: AnsibleModule, words: list, typed: str = "\n") -> dict:
    code, output, errors = module.run_command(["pgregent", *words, "--json"], data=typed, expand_user_and_vars=False)
    if code != 0:
        module.fail_json(msg=errors.strip(), cmd=["pgregent", *words], rc=code)
    for line in errors.splitlines():
        if line.startswith(("warning: ", "Left out ")):
            module.warn(line.removeprefix("warning: "))
    return json.loads(output)


def set_up(module: AnsibleModule, wishes: dict, mode: str) -> dict:
    """The keys are in no file and on no command line."""
    words = ["backup", "setup", wishes["cluster"], "--repo-config", "-", mode]
    words += [f"--{flag.replace('_', '-')}={wishes[flag]}" for flag in FLAGS if wishes[flag]]
    return ask(module, words, config_text(module))


def time_of_day(policy: dict) -> str:
    if "time_zone" in policy:
        return f"{policy['time_of_day']} {policy['time_zone']}"
    return policy["at"].partition("T")[2]


def find_differences(status: dict, plan: dict) -> list:
    present = status["backups"]
    differs = {"repository": plan["changes_repository"],
               **{name.removesuffix("_seconds"): plan[name] != present[name] for name in INTERVALS},
               "at": time_of_day(plan) != time_of_day(present),
               "archiving": any(it["reason_code"] == "backup_not_archiving" for it in status["problems"]),
               "first backup": present["restorable_from"] is None}
    return [name for name, value in differs.items() if value]


def main() -> None:
    module = AnsibleModule(argument_spec=ARGUMENTS, supports_check_mode=True)
    wishes, differences = dict(module.params), ["repository"]
    if module.check_mode and not os.path.exists("/etc/pgregent/setup.json"):
        module.exit_json(changed=True, differences=differences)
    status = ask(module, ["status", wishes["cluster"]])
    if "backups" not in status:
        module.warn("The leader's release takes no backups. Restart the programs as in docs/upgrading.md, and run the "
                    "playbook again.")
        module.exit_json(changed=False, differences=[])
    if status["backups"] is not None:
        differences = find_differences(status, set_up(module, wishes, "--dry-run"))
        if "at" not in differences:  # It would count from today, and so move a weekly backup to another day.
            wishes["at"] = None
    if differences and not module.check_mode:
        set_up(module, wishes, "--yes")
    module.exit_json(changed=bool(differences), differences=differences)


if __name__ == "__main__":
    main()
