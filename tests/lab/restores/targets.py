"""Chooses what to restore, and writes it in a form that docs/reference/backups.md promises for it."""
import dataclasses
import datetime
import random
import shlex
import zoneinfo

from lab.restores.history import Branch, History, Moment


@dataclasses.dataclass
class Target:
    form: str
    words: str  # The options of `pgregent restore`.
    line: list[Moment]  # It ends with the moment that is asked for.
    timeline: int  # The last one that recovery follows.
    others: list[Moment] = dataclasses.field(default_factory=list)  # Their data is right too.

    @property
    def moment(self) -> Moment:
        return self.line[-1]


def latest(history: History) -> Target:
    """It promises only what is archived."""
    return Target("latest", "--to latest", list(history.line), history.timeline,
                  history.since(history.archived) if history.is_contested else [])


def undo(branch: Branch) -> Target:
    return Target("undo", f"--to latest --timeline {branch.timeline}", branch.line, branch.timeline)


def aim_at(history: History, moment: Moment, form: str, chance: random.Random) -> Target:
    branch = next(each for each in (Branch(history.timeline, history.line), *history.branches) if moment in each.line)
    line = branch.line[:branch.line.index(moment) + 1]
    if form == "time":
        zone = datetime.timezone(datetime.timedelta(minutes=chance.choice((0, 60, 330, -480))))
        berlin = f"{moment.time.astimezone(zoneinfo.ZoneInfo('Europe/Berlin')):%F %T.%f} Europe/Berlin"
        text = chance.choice((moment.time.astimezone(zone).isoformat(" "), berlin))
        # No node may know of commits that a failover has lost.
        return Target(form, f"--to {shlex.quote(text)}", line, moment.timeline,
                      [moment.survivor] if moment.survivor else [])
    words = f"--to {moment.lsn}" if form == "lsn" else f"--to name:{moment.name}"
    if branch.line is not history.line:
        words += f" --timeline {branch.timeline}"
    labels = [path.name for path in history.site.repository.directory.glob("backup/main/[0-9]*")]
    if form == "name" and any(label[-16:] > moment.backup.label[-16:] for label in labels):  # They end with their time.
        words += f" --backup {moment.backup.label}"
    return Target(form, words, line, branch.timeline)


def choose_target(history: History, chance: random.Random) -> Target:
    undoable = [branch for branch in history.branches if not branch.line[-1].survivor]
    draw = chance.random()
    if draw < (0.4 if history.is_on_new_hosts else 0.15):  # There no new commit marks the end of the archive.
        return latest(history)
    if draw > 0.8 and undoable and not history.is_contested:
        return undo(chance.choice(undoable))
    moments = history.moments
    moments = chance.choice((moments, history.line[-8:], [each for each in moments if each.is_delicate] or moments,
                             [each for each in moments if each not in history.line] or moments))
    if history.is_contested:
        moments = history.since(history.archived)
    return aim_at(history, chance.choice(moments), chance.choice(("time", "time", "time", "lsn", "name")), chance)
