"""A slow and busy cluster heals by itself, without a clone. `./dev jepsen heavy` has all events."""
import pytest

from lab.heavy import HEAVY_EVENTS, HeavyInstallation


@pytest.mark.needs("package")
@pytest.mark.timeout(900)
def test_heavy_cluster_heals_after_a_short_cut_and_a_power_failure(lab):
    with HeavyInstallation(lab, has_backups=True) as site:
        for name in "short-cut", "power":
            toll = site.suffer(HEAVY_EVENTS[name], site.wait_healthy())
            print(f"{name}: {toll}")
            assert toll.faults == [], name
