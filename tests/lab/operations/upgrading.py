"""Major upgrades, the return from one, and its end."""
from lab.backups import now
from lab.operations.oracle import Oracle
from lab.operations.scene import Scene
from lab.restores.contents import Server


def upgrade(scene: Scene, oracle: Oracle, options: str = "") -> None:
    site, began = scene.site, now()
    site.follow_new_log()
    scene.command(f"upgrade --to {site.new} --yes {options}".strip())
    site.adopt_upgrade()
    scene.is_upgrading, scene.undo = True, None
    scene.way_back = scene.last_of_first_server() if site.resting else None
    scene.remarks.append(f"from {site.old} to {site.new}")
    scene.heal()
    scene.wait_backup(began)
    Server(scene.primary).ask_everywhere("ALTER EXTENSION amcheck UPDATE")


def upgrade_all(scene: Scene, oracle: Oracle) -> None:
    upgrade(scene, oracle, "--keep none")


def revert(scene: Scene, oracle: Oracle) -> None:
    began = now()
    scene.command("upgrade --revert --yes")
    scene.go_back(scene.way_back)
    scene.way_back = None
    scene.moments = [moment for moment in scene.moments if moment.release == scene.site.old]
    scene.site.use(scene.site.old)
    scene.heal()
    scene.wait_backup(began)


def finish(scene: Scene, oracle: Oracle) -> None:
    scene.command("upgrade --finish --yes")
    scene.is_upgrading, scene.way_back = False, None
    scene.site.wait_end("finished")
    scene.site.use(scene.site.release)
    scene.heal()
