"""A slow and busy cluster heals by itself, without a clone. `./dev jepsen heavy` has all events."""
import pytest

from lab.heavy import HEAVY_EVENTS, HeavyInstallation


@pytest.mark.needs("package")
@pytest.mark.timeout(900)
@pytest.mark.parametrize("name", ["power", pytest.param("short-cut", marks=pytest.mark.on_request)])
def test_heavy_cluster_heals(lab, name):
    with HeavyInstallation(lab, has_backups=True) as site:
        toll = site.suffer(HEAVY_EVENTS[name], site.wait_healthy())
        print(f"{name}: {toll}")
        assert toll.faults == []
