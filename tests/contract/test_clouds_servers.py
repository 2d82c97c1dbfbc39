"""Existing servers of ACK and TKE: they are reinstalled once, and kept when their nodes leave."""

from __future__ import annotations

import base64
import gzip
import json
import os
import shlex
from typing import TYPE_CHECKING, Any, cast
from unittest.mock import patch

import pytest

from scaler.clients.kube import ForbiddenError, Kube, resources
from scaler.clients.kube import lease as leases
from scaler.cloud.servers import record
from scaler.errors import StepError
from scaler.model.pools import Instance
from scaler.nodes.join.steps import smoke_tests
from tests.contract.existing_servers import ACK, BOTH, TKE, add_in_console, cloud, ids
from tests.servers.rig import run_here
from tests.servers.tke import NATIVE

if TYPE_CHECKING:
    from tests.servers.rig import Rig
    from tests.servers.tke import TkeServer

pytestmark = pytest.mark.cloud

PASSWORD = "Tr0ub4dor&horse"
ADDITIONS = ("AddExistedInstances", "AttachInstancesToNodePool", "ScaleOutClusterMaster")


def add(rig: Rig, *words: str, exit_code: int = 0) -> dict[str, Any]:
    return rig.run("add-node", *words, "--pool", "web", "--yes", exit_code=exit_code)


def installations(rig: Rig, name: str) -> list[dict[str, Any]]:
    return cloud(rig).account.servers[name].installations


def wait_at_most(rig: Rig, seconds: int) -> None:
    rig.wait_seconds = seconds
    rig.write_inventory()


def use_another_checkout(rig: Rig) -> None:
    rig.environment["SCALER_STATE_DIR"] += "-other"


def printed_plan(rig: Rig, *words: str) -> str:
    # This also loads the credentials.
    rig.run("pool", "list")
    with patch.dict(os.environ, rig.environment, clear=True):
        code, output = run_here([*words, "--cluster", "prod", "--plan"])
    assert code == 0, output
    return " ".join(output.split())


def follow(rig: Rig, hint: str) -> None:
    rig.run(*shlex.split(hint.rpartition(": scaler ")[2]), "--yes")


def with_own_masters(rig: Rig) -> None:
    server = cast("TkeServer", rig.provider)
    server.cluster_type = "INDEPENDENT_CLUSTER"
    server.add_master("ins-00000a00")


@BOTH
def test_servers_join_once_and_are_kept_when_they_leave(rig: Rig) -> None:
    first, second = ids(rig, 2)
    pool = rig.pools["web"]
    cloud(rig).account.servers[second].times_out = True
    plan = printed_plan(rig, "add-node", first, second, "--pool", "web")
    assert f"system disk is erased: {first} (old-database, 10.0.0.9), {second}" in plan
    assert ("data disks are erased" in plan) == (rig.provider.kind == "tke")
    data = add(rig, first, second)["data"]
    assert data["nodes"] == {first: f"node-{first}", second: f"node-{second}"}
    assert data["added"] == list(data["nodes"].values())
    assert (pool.target, len(rig.ready(pool))) == ({"ack": 5, "tke": 3}[rig.provider.kind], 5)
    assert rig.run("status")["data"]["problems"] == []
    data = add(rig, first, second, "--resend")["data"]
    assert (data["changed"], data["present"], len(rig.provider.requests(*ADDITIONS))) == (False, [first, second], 1)

    created = pool.machines[0]
    removal = ("remove-node", f"node-{first}", created.node)
    assert f"kept: {first} Instances that are terminated: {created.id}" in printed_plan(rig, *removal)
    assert rig.run(*removal, "--yes")["data"]["kept"] == [first]
    rig.run("remove-node", f"node-{second}", "--terminate-instances", "--yes")
    assert (cloud(rig).retained, pool.target, len(pool.machines)) == ([first], 2, 2)
    add(rig, first)
    assert len(installations(rig, first)) == 2


@ACK
def test_raises_the_expected_number_if_ack_does_not(rig: Rig) -> None:
    cloud(rig).account.raises_size = False
    add(rig, *ids(rig, 1))
    assert (rig.pools["web"].target, len(rig.pools["web"].machines)) == (4, 4)


@BOTH
def test_each_server_succeeds_or_fails_alone(rig: Rig) -> None:
    good, refused, broken, missing = names = ids(rig, 4)
    rig.provider.faults.refuse.add(refused)
    cloud(rig).account.servers[broken].fails = "the disk is too small"
    cloud(rig).account.servers[missing].exists = False
    envelope = add(rig, *names, "--keep-going", exit_code=2)
    assert "each server" in envelope["error"]["hint"]
    data = envelope["data"]
    assert (data["added"], data["failed"].keys()) == ([f"node-{good}"], {refused, broken, missing})
    assert "protection" in data["failed"][refused]
    assert "too small" in data["failed"][broken]
    again = add(rig, broken, exit_code=13)
    assert "not reinstalled" in str(again["data"]["plan"]["warnings"])
    follow(rig, again["error"]["hint"])
    assert cloud(rig).retained == [broken]
    rig.provider.faults.refuse.clear()
    add(rig, good, refused)
    assert [len(installations(rig, name)) for name in names] == [1, 1, 1, 0]
    assert rig.run("status")["data"]["problems"] == []


@BOTH
def test_the_plan_refuses_servers_that_cannot_join(rig: Rig) -> None:
    good, *bad = ids(rig, 6)
    missing, stopped, foreign, taken, _ = (cloud(rig).account.servers[name] for name in bad)
    missing.exists, stopped.running, foreign.vpc, taken.other_cluster = False, False, "vpc-2", "cls-other"
    rig.api.nodes.add("in-no-pool", f"cloud:///1/{bad[-1]}", {})
    bad.append(rig.provider.add_pool("db", 1).machines[0].id)
    message = add(rig, good, *bad, exit_code=4)["error"]["message"]
    assert [name for name in (good, *bad) if name in message] == bad
    (rig.home / "weak").write_text("password")
    for wrong in (good, "n1=10.0.0.1", "--password-file=weak", "--password-file=none"):
        add(rig, good, wrong, exit_code=3)
    assert rig.provider.requests(*ADDITIONS) == []


@TKE
def test_the_plan_refuses_what_tke_does_not_accept(rig: Rig) -> None:
    name, other = ids(rig, 2)
    for wrong in (
        "--hostname Web",
        f"{other} --hostname aa",
        "--key-pair x",
        "--security-group=sg-1 --security-group=sg-2",
    ):
        add(rig, name, *wrong.split(), exit_code=3)
    add(rig, name, "--hostname", rig.pools["web"].machines[0].node, exit_code=4)
    cloud(rig).account.servers[other].spot = True
    add(rig, other, exit_code=4)
    rig.provider.add_pool("fast", 0, more={"type": "Native", "native": NATIVE})
    rig.run("add-node", name, "--pool", "fast", "--yes", exit_code=20)
    assert rig.provider.requests(*ADDITIONS) == []


@ACK
def test_the_plan_refuses_what_ack_does_not_accept(rig: Rig) -> None:
    add(rig, *ids(rig, 1), "--key-pair", "operators", exit_code=20)
    rig.pools["web"].autoscaled = True
    follow(rig, add(rig, *ids(rig, 1), exit_code=5)["error"]["hint"])
    add(rig, *ids(rig, 1))


@BOTH
def test_a_refused_request_can_be_repeated_and_a_lost_response_is_survived(rig: Rig) -> None:
    (name,) = ids(rig, 1)
    rig.provider.faults.set("quota")
    add(rig, name, exit_code=16)
    rig.provider.faults.set("cut")
    assert add(rig, name)["data"]["added"] == [f"node-{name}"]
    assert len(installations(rig, name)) == 1


@BOTH
def test_no_checkout_repeats_a_request_that_the_cloud_does_not_show_yet(rig: Rig) -> None:
    (name,) = ids(rig, 1)
    cloud(rig).account.lists_at_once = False
    rig.provider.faults.set("cut")
    wait_at_most(rig, 1)
    add(rig, name, exit_code=19)
    use_another_checkout(rig)
    rig.run("runs", "resume", "--yes", exit_code=19)
    add(rig, name, exit_code=19)
    cloud(rig).account.list_all()
    rig.provider.add_pool("db", 0)
    rig.run("add-node", name, "--pool", "db", "--yes", exit_code=4)
    assert rig.run("runs", "resume", "--yes")["data"]["added"] == [f"node-{name}"]
    assert len(installations(rig, name)) == 1


@TKE
@pytest.mark.parametrize("command", ["add-master", "add-node --pool web"])
def test_only_resend_repeats_a_request_that_was_lost(rig: Rig, command: str) -> None:
    with_own_masters(rig)
    words = (*command.split(), *ids(rig, 2), "--yes")
    rig.provider.faults.set("cut_before")
    wait_at_most(rig, 1)
    assert "--resend" in rig.run(*words, exit_code=19)["error"]["hint"]
    for again in (words, ("runs", "resume", "--yes")):
        assert "--resend" in rig.run(*again, exit_code=21 if command == "add-master" else 19)["error"]["hint"]
    assert len(rig.provider.requests(*ADDITIONS)) == 1
    wait_at_most(rig, 60)
    assert len(rig.run(*words, "--resend")["data"]["added"]) == 2


@BOTH
def test_a_killed_run_is_resumed_without_its_password(rig: Rig) -> None:
    (name,) = ids(rig, 1)
    (rig.home / "login").write_text(PASSWORD)
    rig.provider.fleet.seconds = 3600
    with rig.process("add-node", name, "--pool", "web", "--password-file", "login", "--yes"):
        rig.until(lambda: installations(rig, name))
    assert rig.resume()["data"]["added"] == [f"node-{name}"]
    assert len(installations(rig, name)) == 1


@TKE
def test_a_waiting_run_leaves_a_server_to_the_run_of_another_pool(rig: Rig) -> None:
    first, second = ids(rig, 2)
    rig.provider.add_pool("db", 0)
    rig.provider.fleet.seconds = 3600
    with rig.process("add-node", first, second, "--hostname=n1", "--hostname=n2", "--pool=web", "--yes") as waiting:
        rig.until(lambda: installations(rig, first))
        rig.until(lambda: not leases.read(Kube.connect(rig.api.kubeconfig)).held)
        rig.provider.fleet.seconds = 0.05
        use_another_checkout(rig)
        rig.run("add-node", second, "--pool", "db", "--yes")
        rig.provider.fleet.finish_all()
        output, _ = waiting.communicate(timeout=60)
    assert (waiting.returncode, len(installations(rig, second))) == (2, 1), output


@BOTH
def test_only_the_cloud_gets_the_password(rig: Rig) -> None:
    good, broken = ids(rig, 2)
    (rig.home / "login").write_bytes(f"\ufeff{PASSWORD}\r\n".encode())
    cloud(rig).account.servers[broken].fails = f"cannot log in with {PASSWORD}"
    envelope = add(rig, good, broken, "--password-file", "login", exit_code=2)
    assert json.dumps(PASSWORD) in json.dumps(installations(rig, good))
    kube = Kube.connect(rig.api.kubeconfig)
    (shared,) = kube.get(resources.SECRETS, namespace="kube-system", labels="scaler.dev/journal")
    stored = [path.read_bytes() for path in (rig.home / "state").rglob("*") if path.is_file()]
    stored.append(gzip.decompress(base64.b64decode(shared["data"]["journal.jsonl.gz"])))
    assert b"cannot log in" in stored[-1]
    assert PASSWORD not in str([envelope, stored, shared, kube.get(resources.CONFIG_MAPS, namespace="kube-system")])


@TKE
def test_a_server_that_fails_the_smoke_tests_stays_until_it_is_removed(rig: Rig) -> None:
    good, bad = ids(rig, 2)
    # These Nodes have no kubelets.
    with patch.object(smoke_tests, "run_smoke_tests", return_value={f"node-{bad}": "no DNS"}) as tests:
        data = add(rig, good, bad, "--verify", "--allow-untested", exit_code=2)["data"]
    assert tests.call_args.args[1] == data["added"] == [f"node-{good}", f"node-{bad}"]
    assert list(data["failed"]) == [bad]
    rig.run("remove-node", f"node-{bad}", "--yes")
    rig.run("runs", "resume", "--yes")
    assert (cloud(rig).retained, len(installations(rig, bad))) == ([bad], 1)
    assert rig.run("status")["data"]["problems"] == []


@TKE
@pytest.mark.parametrize("command", ["add-master --security-group sg-0", "add-node --pool web"])
def test_servers_get_their_login_security_groups_and_host_names(rig: Rig, command: str) -> None:
    with_own_masters(rig)
    cloud(rig).account.node_name_type = "hostname"
    words = (*command.split(), *ids(rig, 2), "--key-pair", "skey-1", "--security-group", "sg-1", "--yes")
    assert "--hostname" in rig.run(*words, exit_code=3)["error"]["hint"]
    data = rig.run(*words, "--hostname", "k8s-0", "--hostname", "k8s-1")["data"]
    assert "system disk is erased" in data["plan"]["warnings"][0]
    for number, name in enumerate(ids(rig, 2)):
        (sent,) = installations(rig, name)
        assert (sent["HostName"], sent["LoginSettings"]) == (f"k8s-{number}", {"KeyIds": ["skey-1"]})
        assert sent["SecurityGroupIds"] == [word for word in words if word.startswith("sg-")]


@TKE
def test_the_plan_refuses_a_master_that_is_too_small_or_is_a_worker(rig: Rig) -> None:
    with_own_masters(rig)
    small, worker = ids(rig, 1)[0], rig.pools["web"].machines[0].id
    cloud(rig).account.servers[small].cpus = 2
    message = rig.run("add-master", small, worker, "--yes", exit_code=4)["error"]["message"]
    assert (small in message, worker in message) == (True, True)


@pytest.mark.parametrize(
    ("server", "command"),
    [
        ("ack", "remove-node {}"),
        ("ack", "scale --pool web --at-most 0"),
        ("ack", "replace-node {}"),
        ("ack", "pool replace web web2 --max-surge 4 --max-unavailable 4"),
        ("ack", "pool delete web"),
        ("tke", "remove-node {}"),
        ("tke", "pool delete web"),
    ],
    indirect=["server"],
)
def test_a_server_from_the_console_is_kept_on_every_way_out(rig: Rig, command: str) -> None:
    rig.provider.add_pool("db", 1)
    name = add_in_console(rig)
    data = rig.run(*command.format(rig.pools["web"].machines[-1].node).split(), "--yes")["data"]
    assert (cloud(rig).retained, rig.provider.fleet.machine(name)) == ([name], None)
    assert [each for each, is_kept in data["plan"]["wants"]["kept"].items() if is_kept] == [name]


@ACK
def test_a_pool_at_its_minimum_is_deleted_without_its_server(rig: Rig) -> None:
    rig.provider.add_pool("db", 1)
    name, pool = add_in_console(rig), rig.pools["web"]
    pool.autoscaled, pool.min = True, 4
    rig.run("pool", "delete", "web", "--yes")
    assert cloud(rig).retained == [name]


@TKE
def test_a_pool_is_not_deleted_while_it_has_a_server_to_keep(rig: Rig) -> None:
    rig.provider.add_pool("db", 1)
    rig.provider.faults.refuse.add(add_in_console(rig))
    rig.run("pool", "delete", "web", "--yes", exit_code=9)
    assert (len(rig.pools["web"].alive), rig.api.nodes.cordoned()) == (4, set())


@ACK
def test_the_rollback_of_a_replacement_keeps_a_server_that_joined_meanwhile(rig: Rig) -> None:
    rig.provider.faults.set("quota")
    run = rig.run("replace-node", rig.pools["web"].machines[0].node, "--yes", exit_code=16)["data"]["run"]
    name = add_in_console(rig)
    rig.run("runs", "rollback", run, "--yes")
    assert cloud(rig).retained == rig.terminated() == [name]


@ACK
def test_a_server_from_the_console_is_kept_without_access_to_the_record(rig: Rig) -> None:
    removal = ("remove-node", f"node-{add_in_console(rig)}")
    with patch("scaler.cloud.servers.record.read", side_effect=ForbiddenError("configmaps is forbidden")):
        assert rig.run(*removal, "--plan")["data"]["plan"]["wants"]["kept"]


@ACK
def test_another_checkout_keeps_a_server_by_the_record_alone(rig: Rig) -> None:
    (name,) = ids(rig, 1)
    add(rig, name)
    cloud(rig).denied.add("DescribeScalingInstances")
    use_another_checkout(rig)
    rig.api.nodes.clear_journals()
    envelope = rig.run("remove-node", f"node-{name}", "--yes")
    assert (cloud(rig).retained, list(envelope["data"]["later"])) == ([name], [name])


@BOTH
def test_a_server_that_cannot_be_read_is_not_erased(rig: Rig) -> None:
    cloud(rig).denied |= {"DescribeInstances", "DescribeExistedInstances"}
    add(rig, *ids(rig, 1), exit_code=14)
    assert rig.provider.requests(*ADDITIONS) == []


@ACK
def test_status_fails_for_a_failed_server_after_its_run_is_abandoned(rig: Rig) -> None:
    (name,) = ids(rig, 1)
    cloud(rig).account.servers[name].fails = "the disk is too small"
    rig.provider.fleet.seconds = 3600
    wait_at_most(rig, 1)
    run = add(rig, name, exit_code=21)["data"]["run"]
    rig.provider.fleet.finish_all()
    rig.provider.fleet.seconds = 0.05
    wait_at_most(rig, 60)
    rig.run("runs", "abandon", run, "--yes")
    hint = rig.run("status", exit_code=4)["error"]["hint"]
    follow(rig, f": {hint}")
    assert (cloud(rig).retained, rig.run("status")["data"]["problems"]) == ([name], [])


@ACK
def test_a_resumed_run_is_not_done_for_a_server_that_did_not_join(rig: Rig) -> None:
    (name,) = ids(rig, 1)
    rig.provider.faults.refuse.add(name)
    with patch("scaler.cloud.steps.add_servers.one_node.note_growth", side_effect=StepError("stopped")):
        add(rig, name, "i-other", exit_code=9)
    record.settle(Kube.connect(rig.api.kubeconfig), [name])
    assert list(rig.run("runs", "resume", "--yes", exit_code=2)["data"]["later"]) == [name]


@TKE
def test_a_member_of_a_scaling_group_is_not_erased(rig: Rig) -> None:
    (name,) = ids(rig, 1)
    response = {"ExistedInstanceSet": [{"InstanceId": name, "Usable": True, "AutoscalingGroupId": "asg-9"}]}
    with patch.object(rig.provider, "_DescribeExistedInstances", return_value=response):
        assert "asg-9" in add(rig, name, exit_code=4)["error"]["message"]


@TKE
def test_a_master_that_has_failed_does_not_count_as_added(rig: Rig) -> None:
    with_own_masters(rig)
    failed = Instance(id="ins-00000a00", state="failed")
    with patch("scaler.cloud.providers.tke.TkeCloud.masters", return_value=(failed,)):
        rig.run("add-master", failed.id, "--yes", exit_code=2)


@BOTH
def test_a_resumed_removal_still_keeps_a_machine_of_the_pool(rig: Rig) -> None:
    machine = rig.pools["web"].machines[0]
    rig.provider.faults.set("cut_before")
    rig.run("remove-node", machine.node, "--keep-instances", "--yes", exit_code=19)
    use_another_checkout(rig)
    rig.run("runs", "resume", "--yes")
    assert (cloud(rig).retained, rig.pools["web"].target) == ([machine.id], 2)


@BOTH
def test_pool_check_lists_the_permission_to_add_servers(rig: Rig) -> None:
    commands = {each["command"]: each for each in rig.run("pool", "check")["data"]["commands"]}
    assert any(name.endswith(ADDITIONS) for name in commands["add-node INSTANCE"]["untested"])


@pytest.mark.parametrize("server", ["aks", "eks", "gke"], indirect=True)
def test_other_clouds_refuse_with_a_command_that_works(rig: Rig) -> None:
    pool = rig.pools["web"]
    rig.run("remove-node", pool.machines[0].node, "--keep-instances", "--yes", exit_code=20)
    follow(rig, add(rig, "i-1", "i-2", exit_code=20)["error"]["hint"])
    assert len(rig.ready(pool)) == 5
