"""Tablespaces wherever PostgreSQL allows them. Their directories have their names, so a refusal may give either."""
from lab.operations.site import PLACES
from lab.operations.traits.trait import Trait, create_database, create_table
from lab.restores.contents import Server

MOVE_OUT = r"""
SELECT format('ALTER %s %s SET TABLESPACE pg_default', CASE relkind WHEN 'i' THEN 'INDEX' ELSE 'TABLE' END, relname)
  FROM pg_class JOIN pg_tablespace t ON t.oid = reltablespace WHERE spcname ~ '{0}' AND relname !~ '^pg_toast' \gexec
SELECT format('DROP TABLESPACE %s', spcname) FROM pg_tablespace WHERE spcname ~ '{0}' \gexec
"""


class _Tablespace(Trait):
    """With a table and its index. Each installation takes a new directory, since kept data may have the last one."""

    share = 0.15
    parent = PLACES  # {data} is the data directory, and {old} and {new} are the releases.

    def install(self, scene) -> None:
        name = f"{self.name}_{next(scene.numbers)}"
        place = self.make_place(scene, name)
        scene.places.add(place)
        scene.sql(f"CREATE TABLESPACE {name} LOCATION '{place}'")
        self.fill(scene, name)

    def make_place(self, scene, name: str) -> str:
        place = f"{self.parent}/{name}".format(data=scene.primary.data, old=scene.site.old, new=scene.site.new)
        scene.site.make_directories([place])
        return place

    def fill(self, scene, name: str) -> None:
        scene.sql(f"SET default_tablespace = {name}; {create_table(f'stock_{next(scene.numbers)}')}")

    def remove(self, scene) -> None:
        scene.sql(MOVE_OUT.format(self.obstacle))
        for machine in scene.site.machines:  # One that waits for its repair does not replay that.
            if Server(machine).run("pg_isready --quiet || echo down"):
                machine.run(f"find {machine.data}/pg_tblspc -lname '*{self.name}*' -delete")


class _AwkwardTablespace(_Tablespace):
    share, group = 0.07, "awkward tablespace"

    def __init__(self) -> None:
        self.obstacle = self.name + r"_\d"


class TablespaceOnOtherDisk(_Tablespace):
    share = 0.3

    def make_place(self, scene, name: str) -> str:
        for machine in scene.site.hosts:
            scene.site.add_disk(machine, f"{PLACES}/{name}")
        return f"{PLACES}/{name}"


class TablespaceBehindLink(_AwkwardTablespace):
    """pgBackRest refuses a link to a link."""

    def make_place(self, scene, name: str) -> str:
        target = super().make_place(scene, name)
        for machine in scene.site.hosts:
            machine.run(f"ln -s {target} {PLACES}/link_to_{name}")
        return f"{PLACES}/link_to_{name}"


class TablespaceOfDatabase(_Tablespace):
    """So the catalogs of that database are there too."""

    def fill(self, scene, name: str) -> None:
        create_database(scene, "warehouse", f"TABLESPACE {name}")
        scene.sql(create_table("stock_at_home", "TABLESPACE pg_default"), "warehouse")


class TablespaceInData(_AwkwardTablespace):
    parent = "{data}"


class TablespaceLinkedIntoData(TablespaceBehindLink):
    parent = "{data}"


class TablespaceBesideData(_AwkwardTablespace):
    """Where pgregent has its copies."""

    parent = "{data}.pgregent"


class TablespaceOfOldRelease(_AwkwardTablespace):
    parent = "/var/lib/postgresql/{old}"


class TablespaceOfNewRelease(_AwkwardTablespace):
    parent = "/var/lib/postgresql/{new}"


class TablespaceInTablespace(_AwkwardTablespace):
    def make_place(self, scene, name: str) -> str:
        outer = super().make_place(scene, f"{name}_outer")
        scene.places.add(outer)
        scene.sql(f"CREATE TABLESPACE {name}_outer LOCATION '{outer}'")
        self.fill(scene, f"{name}_outer")
        return super().make_place(scene, f"{name}_outer/inner")
