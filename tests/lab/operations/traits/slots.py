"""Replication slots of the operator's consumers, which are away during an operation."""
from lab.machines import Machine
from lab.operations.traits.trait import Trait
from lab.restores.contents import Server
from lab.waits import wait_for

LOGICAL = {"wal_level": "logical"}


class _Slot(Trait):
    """Its name begins with the trait's. It catches up before each operation."""

    is_on_standby = False
    creation = "pg_create_physical_replication_slot('{}', true)"

    def __init__(self) -> None:
        self._number, self._machine = 0, None

    def renew(self, scene) -> None:
        if self._machine in scene.site.resting:
            return
        slot = f"{self.name}_{self._number}"
        if self._machine in scene.site.machines and self.advance(scene, slot):
            return
        self._number = next(scene.numbers)
        self._machine = scene.random.choice(scene.site.others(scene.primary)) if self.is_on_standby else scene.primary
        slot = f"{self.name}_{self._number}"
        self.create(scene, self._machine, slot)
        scene.site.wait_status(lambda status: slot in str((status["slots"], status["standby_slots"])),
                               "the leader has seen the slot")

    def advance(self, scene, slot: str) -> bool:
        """Returns whether the slot is still where it belongs."""
        if not self.is_on_standby:
            self._machine = scene.primary
        end = "pg_current_wal_flush_lsn()" if self._machine is scene.primary else "pg_last_wal_replay_lsn()"
        return bool(Server(self._machine).sql(
            f"SELECT pg_replication_slot_advance(slot_name, {end}) FROM pg_replication_slots "
            f"WHERE slot_name = '{slot}' AND wal_status <> 'lost'"))

    def create(self, scene, machine: Machine, slot: str) -> None:
        Server(machine).sql(f"SELECT {self.creation.format(slot)}")


class PhysicalSlot(_Slot):
    pass


class PhysicalSlotOnStandby(_Slot):
    is_on_standby = True


class LogicalSlot(_Slot):
    settings = LOGICAL
    creation = "pg_create_logical_replication_slot('{}', 'pgoutput')"


class LogicalSlotOnStandby(LogicalSlot):
    since, is_on_standby = 16, True

    def create(self, scene, machine: Machine, slot: str) -> None:
        """That needs a record of the running transactions."""
        creation = machine.start(f"cd /; runuser -u postgres -- {machine.bin}/psql -X app "
                                 f"-c \"SELECT {self.creation.format(slot)}\"")
        wait_for(lambda: scene.sql("SELECT pg_log_standby_snapshot(), pg_logical_emit_message(true, 'lab', '')")
                 and creation.poll() is not None, f"{machine.name} has created the slot", every=0.1)
        output = creation.communicate()[0]
        assert creation.returncode == 0, output
