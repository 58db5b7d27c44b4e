"""What tests need compiled, packaged or fetched. The marker `needs` takes these names."""
import sys

from testing import IS_ROOT
from testing.jobs import Job, Kind

VERSIONS = (13, 14, 15, 16, 17, 18)
NO_SOURCE = 3 if IS_ROOT else 1  # The exit code of tools/postgres, which can fetch nothing without root.
LAB = ("programs", "jepsen/switch", "tests/sim/replay", "tests/integration/executor_driver")
NO_LINTIAN = {"PGREGENT_SKIP_LINTIAN": "1", "PGREGENT_BUILD": "build"}  # test_debian_package.py runs it.

# In the order in which they start. One comes after all that it needs.
PREPARATIONS = [
    Job("build", ["tools/compile", "build", "installable", *LAB]),
    Job("package", ["tools/package"], needs=("build",), environment=NO_LINTIAN, exports=("PGREGENT_PACKAGE",)),
    Job("build-sanitized", ["tools/compile", "build/asan", *LAB]),
    Job("release-0.2.0", ["tools/release", "6412ec5", "package"], needs_root=True),
    Job("release-0.1.0", ["tools/release", "48df57e"]),
    Job("image", [sys.executable, "-c", "from lab import images; images.image()"], needs=("package",),
        environment={"PYTHONPATH": "tests"}, needs_root=True),
    Job("build-unit", ["tools/compile", "build/asan"], Kind.COMPUTE, needs=("build-sanitized",)),
    Job("portable", ["tools/package", "rpm", "tarball"], needs=("package",), environment=NO_LINTIAN,
        exports=("PGREGENT_RPM", "PGREGENT_TARBALL")),
    Job("ubuntu", ["tools/package", "ubuntu"], needs=("package",), environment=NO_LINTIAN,
        exports=("PGREGENT_UBUNTU",)),
    *(Job(f"postgres-{version}", ["tools/postgres", str(version)], unavailable=NO_SOURCE)
      for version in (*VERSIONS, "17.5")),
    Job("release-0.3.0", ["tools/release", "ab9251a1", "package"], needs_root=True),
    Job("release-0.4.0", ["tools/release", "1d8d5004", "package"], needs_root=True),
    Job("release-0.5.0", ["tools/release", "893a0a0b", "package"], needs_root=True),
    Job("newest-frontends", ["tools/frontends", "sid"], needs_root=True),
    Job("patroni-4", ["tools/patroni"], needs_root=True),
    Job("s3", ["tools/s3"], unavailable=3, needs_root=True),
    Job("build-disk", ["tools/compile", "build", "tests/disk/crash_points"]),
    Job("build-sim", ["tools/compile", "build", "tests/sim/sim", "tests/sim/sim_json"]),
    Job("build-valgrind", ["tools/compile", "build"]),
]


def providing(names: set[str]) -> list[Job]:
    """Those of these @names, and what they need in turn."""
    names = set(names)
    for job in reversed(PREPARATIONS):
        if job.name in names:
            names.update(job.needs)
    return [job for job in PREPARATIONS if job.name in names]
