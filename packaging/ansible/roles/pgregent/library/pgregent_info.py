#!/usr/bin/python
"""What pgregent has made of this host. Changes nothing, needs no package, and returns no secret."""
import hashlib
import json
import pathlib
import re

from ansible.module_utils.basic import AnsibleModule

ETC = pathlib.Path("/etc/pgregent")


def has_only_clone(path: pathlib.Path) -> bool:
    """An operator may write that section of agent.yaml before the set-up. The host need not have PyYAML."""
    keys = re.findall(rb"^(?!---)[^\s#][^:\n]*", path.read_bytes(), re.MULTILINE)
    return [key.strip(b"\"' ") for key in keys] == [b"clone"]


def survey() -> dict:
    if not (ETC / "setup.json").exists():
        agent = ETC / "agent.yaml"
        is_used = (ETC / "pgregent.yaml").exists() or (agent.exists() and not has_only_clone(agent))
        return {"state": "by_hand" if is_used else "new"}
    setup = json.loads((ETC / "setup.json").read_text(encoding="utf-8"))
    ca = ETC / "tls/ca.crt"
    return {"state": "ready" if "invitation" in setup["done"] else "unfinished",
            "cluster": setup["bundle"]["cluster"],
            "is_founder": setup["host"]["is_founder"],
            "can_invite": (ETC / "ca/ca.key").exists() and not setup.get("is_witness"),
            "ca": hashlib.sha256(ca.read_bytes().strip()).hexdigest() if ca.exists() else None}


def main() -> None:
    module = AnsibleModule(argument_spec={}, supports_check_mode=True)
    try:
        module.exit_json(changed=False, host=survey())
    except (OSError, ValueError, KeyError) as error:  # Not its repr, which may quote setup.json.
        module.fail_json(msg=f"could not read {ETC}: {error}")


if __name__ == "__main__":
    main()
