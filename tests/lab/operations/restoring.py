"""The set-up of backups, and every way to restore them."""
from lab.backups import now
from lab.operations import facts
from lab.operations.oracle import Oracle
from lab.operations.scene import KeptData, Moment, Refused, Scene
from lab.restores.contents import Server, list_copies
from lab.restores.events import wait_archived, wait_idle
from lab.restores.oracle import require
from lab.waits import wait_for


def set_up_backups(scene: Scene, oracle: Oracle) -> None:
    """A staging cluster has a stanza of its own."""
    stanza = f"staging{next(scene.numbers)}" if scene.production else "main"
    lines = "".join(trait.repository_options(scene) for trait in scene.traits)
    owner = next((trait for trait in scene.traits if trait.stanza and not scene.production), None)
    if owner:
        stanza, text = owner.stanza, scene.site.asked.path("/etc/pgbackrest.conf").read_text()
    else:
        text = f"[global]\nrepo1-path={scene.site.repository.url}\n"
    text = text.replace("[global]\n", f"[global]\n{lines}")
    scene.log(f"  {text!r}")
    force = " --force" if scene.sql("SHOW archive_mode") == ["on"] else ""
    scene.command(f"backup setup {offer(scene, stanza, text)} --prove-every 0 --yes{force}")
    scene.stanza, scene.repository = stanza, text
    scene.heal()


def offer(scene: Scene, stanza: str, text: str) -> str:
    """The options that name a repository, whose file has this @text."""
    scene.site.asked.run("umask 077; cat >/root/repository.conf", text)
    return f"--repo-config /root/repository.conf --stanza {stanza}"


def back_up(scene: Scene, oracle: Oracle) -> None:
    scene.command(f"backup now{scene.random.choice(('', ' --full'))}")
    scene.command("backup prove")


def list_targets(scene: Scene, is_present_release: bool = True) -> list[Moment]:
    return [moment for moment in scene.moments if (moment.release == scene.site.release) == is_present_release]


def restore_beside(scene: Scene, oracle: Oracle, is_present_release: bool = True) -> None:
    site, moment = scene.site, scene.random.choice(list_targets(scene, is_present_release))
    wait_idle(site)
    try:
        scene.command(f"restore --to {moment} --beside")
        copy = site.status()["restore"]
        oracle.check_copy("the copy", Server(site[copy["node"]], copy["port"], copy["socket_dir"]), moment)
    finally:
        if (site.status()["restore"] or {}).get("state") not in (None, "finished"):
            site.cli("restore --cancel")
        wait_for(lambda: not any(map(list_copies, site.machines)), "the copy is removed", every=0.2,
                 tolerates=(FileNotFoundError,))


def restore_before_upgrade(scene: Scene, oracle: Oracle) -> None:
    restore_beside(scene, oracle, is_present_release=False)


def replace_data(scene: Scene, words: str, moment: Moment) -> Moment:
    """In one command or in two. Returns what the cluster had before."""
    wait_idle(scene.site)
    began = now()
    if "--in-place" in words or scene.random.random() < 0.5:
        scene.command(f"restore {words} --yes")
    else:
        scene.command(f"restore {words}")
        scene.command("restore --confirm --yes")
    last = scene.go_back(moment)
    scene.heal()
    scene.wait_backup(began)
    return last


def restore_own(scene: Scene, words: str, moment: Moment) -> None:
    site, former = scene.site, scene.primary
    earlier = site.kept().get(former.name, [])
    last = replace_data(scene, words, moment)
    scene.undo = site.status()["restore"]["former_timeline"], last
    if "--in-place" not in words:
        paths = site.wait_status(lambda _: set(site.kept().get(former.name, [])) - set(earlier), "the data is kept")
        scene.kept += [KeptData(former, each["path"], last) for each in paths["kept_data"]
                       if each["node"] == former.name and each["path"] not in earlier]


def restore(scene: Scene, oracle: Oracle, options: str = "") -> None:
    moment = scene.random.choice(list_targets(scene))
    restore_own(scene, f"--to {moment}{options}", moment)


def restore_in_place(scene: Scene, oracle: Oracle) -> None:
    restore(scene, oracle, " --in-place")


def undo_restore(scene: Scene, oracle: Oracle) -> None:
    timeline, moment = scene.undo
    restore_own(scene, f"--to latest --timeline {timeline}", moment)


def release_kept_data(scene: Scene, oracle: Oracle) -> None:
    site = scene.site
    scene.command("restore --release --yes")
    scene.kept = [kept for kept in scene.kept if kept.is_only_copy]
    staying = {kept.path for kept in scene.kept}
    site.wait_status(lambda status: {each["path"] for each in status["kept_data"]} <= staying, "the data is deleted")


def move_to_new_hosts(scene: Scene, oracle: Oracle) -> None:
    """They have an empty cluster, and the directories of all tablespaces."""
    scene.stop_writing()
    scene.moments.append(scene.expected)
    wait_idle(scene.site)
    wait_archived(scene.primary)
    scene.note_places()
    scene.log("  new hosts")
    scene.site.replace_hosts()
    scene.arrange_hosts()
    scene.site.make_directories(sorted(scene.places))
    scene.kept, scene.undo = [], None
    oracle.begin()


def fill_new_hosts(scene: Scene, words: str, moment: Moment) -> None:
    """The operator cannot change what the backups have, so no refusal is right."""
    scene.spared = {facts.UNLOGGED, facts.SUBSCRIPTION} if "--staging" in words else {facts.UNLOGGED}
    try:
        replace_data(scene, words, moment)
    except Refused as refusal:
        raise AssertionError(f"new hosts cannot restore the backups: {refusal}") from refusal


def restore_on_new_hosts(scene: Scene, oracle: Oracle) -> None:
    move_to_new_hosts(scene, oracle)
    last, stanza = scene.moments.pop(), scene.stanza
    moment = scene.random.choice([last, scene.random.choice(list_targets(scene))])
    fill_new_hosts(scene, f"--to {'latest' if moment is last else moment} {offer(scene, stanza, scene.repository)} "
                          "--force", moment)


def restore_staging(scene: Scene, oracle: Oracle) -> None:
    """The first time, the cluster's backups fill new hosts. Those are filled again later."""
    is_first = scene.production is None
    if is_first:
        move_to_new_hosts(scene, oracle)
        scene.moments.pop()
        scene.production = scene.stanza, scene.repository, list_targets(scene)
        scene.stanza, scene.moments = "", []
    stanza, text, moments = scene.production
    before = scene.site.repository.files(f"archive/{stanza}/")
    moment, way = scene.random.choice(moments), scene.random.choice(("", " --in-place"))
    words = f"--staging --to {moment} {offer(scene, stanza, text)}{way}"
    if is_first:
        fill_new_hosts(scene, words, moment)
    else:
        scene.spared = {facts.UNLOGGED, facts.SUBSCRIPTION}
        replace_data(scene, words, moment)
        scene.undo = None
    require(scene.site.repository.files(f"archive/{stanza}/") == before, "staging has changed production's archive")
    require(scene.sql("SELECT subname FROM pg_subscription WHERE subenabled") == [],
            "staging runs production's subscription")
