"""What the agent tells a new leader about the previous leader's `demote`."""
from node_ways import Connection, agent_of, agent_only, fixture_way  # noqa: F401

pytestmark = agent_only


def test_only_a_delivery_of_this_epoch_and_postmaster_is_confirmed(servers):
    server = servers[0]
    agent_of(server).start()

    def send(verb, epoch=1):
        with Connection(server.host, server) as connection:
            connection.send({"verb": verb, "cluster": "main", "node": server.name, "epoch": epoch, "timeout_ms": 60000})
            answer = connection.answer()
        assert answer["code"] == 0, answer
        return answer.get("result")

    assert not send("confirm_demote")["delivered"]
    send("demote")
    assert send("confirm_demote")["delivered"]
    assert not send("confirm_demote", epoch=2)["delivered"]

    server.start()
    server.kill()
    assert not send("confirm_demote")["delivered"]
    send("demote")
    assert not send("confirm_demote")["delivered"], "it had crashed"
