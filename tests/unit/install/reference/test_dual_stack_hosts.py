"""New hosts of an adopted dual-stack cluster get their own IPv6 address, pod CIDR and routes."""

from __future__ import annotations

from dataclasses import replace
from datetime import UTC, datetime
from pathlib import Path
from typing import TYPE_CHECKING, Any

import pytest
import trustme

from scaler.clients.ssh import SshResult, host_files
from scaler.errors import PreflightError
from scaler.host.read.files import ACCEPT_RA
from scaler.install.installer import node_installer
from scaler.install.reference import master, master_bundle, master_credentials, stored, workers
from scaler.install.reference.component_files import ComponentFiles, FoundFile
from scaler.install.workers import POD_CIDRS
from scaler.model.plans import known_steps
from scaler.model.power import Power
from scaler.model.state import Node
from scaler.pki.certificates import Pair, alternative_names
from tests.fakes.context import Fakes, host
from tests.fakes.networks import TableSsh
from tests.fakes.ssh import FakeMachine
from tests.messages import naming
from tests.unit import examples
from tests.unit.install.reference.workers import OTHER, model_of, worker

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.install.reference.worker import RunningWorker
    from scaler.model.inventory import Host

RELEASED_MODEL = Path(__file__).parents[3] / "released/4fe46c8/migrated/dual-stack-model"
PODS = "10.244.0.0/16,fd00:2::/112"
N1, NEW = host("n1", 1), host("n9", 9)
RANGES = '"10.244.{0}.0/24" "fd00:2::{0}00/120" --node-ip=10.0.0.{0},fd00::{0}'
ROUTES = "\nip route add 10.244.{0}.0/24 via 10.0.0.{0}\nip -6 route add fd00:2::{0}00/120 via fd00::{0}"


def respond(on: Host, argv: Sequence[str]) -> SshResult:
    outputs = {
        "ip -o address show": f"2: eth0 inet {on.address}/24 \n2: eth0 inet6 fd00::{on.name[1]}/64 ",
        "ip -6 route show proto ra": "default via fe80::1 dev eth0.7 metric 1024\nfd00:5::/64 dev managed0",
        "cat /proc/sys/net/ipv6/conf/eth0.7/accept_ra": "1\n",
    }
    return SshResult(0, outputs.get(" ".join(argv), "0\n"), "")


SSH: Any = TableSsh(respond)


def dual(number: int, peer: int, *, allocated: bool = True) -> RunningWorker:
    cidrs = [f"10.244.{number}.0/24", f"fd00:2::{number}00/120"]
    running = worker(number, RANGES.format(number) + ROUTES.format(peer))
    node = running.node.model_dump()
    node["spec"] = {"podCIDR": cidrs[0], "podCIDRs": cidrs} if allocated else {}
    node["status"]["addresses"] += ({"type": "InternalIP", "address": f"fd00::{number}"},)
    return replace(running, node=Node.model_validate(node), pod_network=PODS)


def registered(directory: Path, *, allocated: bool = True) -> Any:
    """Return the context of a join of n9 after n1's model, once its Node exists."""
    context: Any = Fakes(directory, [NEW], pod_cidr=PODS, pod_cidr_node_mask_ipv6=120).context
    running = dual(1, 2, allocated=allocated)
    model, state = model_of(running), examples.state(running.node, dual(2, 1, allocated=allocated).node)
    context.cluster, context.ssh = context.cluster.model_copy(update={"workers": (N1,)}), SSH
    source = workers.with_pod_cidrs(
        workers.copy_from_node(context, model, state, running, print, warn=print), context.cluster, state, [NEW]
    )
    entries = workers.entries_to_add(context, model, state, [NEW])
    context.plan = context.plan.model_copy(update={"from_model": source, "entries": entries})
    assert known_steps.find("nodes_registered").apply(context, [NEW]) == {}
    return context


def test_workers_that_differ_only_in_their_own_values_are_equal() -> None:
    assert model_of(dual(1, 2), dual(2, 1)).verified == ("n1", "n2")


@pytest.mark.parametrize("allocated", [True, False])
def test_a_new_node_gets_its_own_ranges_and_all_routes(tmp_path: Path, *, allocated: bool) -> None:
    context = registered(tmp_path, allocated=allocated)
    assert context.kube.of("Node")["n9"]["spec"]["podCIDRs"] == ["10.244.0.0/24", "fd00:2::/120"]
    bundle = node_installer(context.plan).variables(context, NEW, [NEW])["scaler_model"]
    files = {file["dest"]: file.get("src") for file in bundle["files"]}
    wanted = '"10.244.0.0/24" "fd00:2::/120" --node-ip=10.0.0.9,fd00::9' + ROUTES.format(1) + ROUTES.format(2)
    assert sorted(files[OTHER].read_text().split("\n")) == sorted(wanted.split("\n"))
    assert files[ACCEPT_RA].read_text() == "net/ipv6/conf/eth0.7/accept_ra = 2\n"


def test_the_address_of_a_host_that_is_off_is_read_after_its_boot(tmp_path: Path) -> None:
    context, off = registered(tmp_path), NEW.model_copy(update={"power": Power.model_construct(power="command")})
    context.ssh = TableSsh(lambda _host, _argv: SshResult(255, "", "No route to host"))
    entries = workers.entries_to_add(context, context.plan.from_model.model, examples.state(dual(1, 2).node), [off])
    context.plan, context.ssh = context.plan.model_copy(update={"entries": entries}), SSH
    assert node_installer(context.plan).addresses(context, off) == {"10.0.0.9", "fd00::9"}


def test_existing_nodes_get_both_routes_until_a_rollback(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    context, files = registered(tmp_path), {OTHER: ROUTES.format(2), "/etc/hosts": ""}
    monkeypatch.setattr("scaler.install.etc_hosts._update_template", lambda *_: None)
    monkeypatch.setattr(host_files, "read", lambda _ssh, _host, path: files[path])
    monkeypatch.setattr(host_files, "replace", lambda _ssh, _host, change, **_: files.update({change.path: change.new}))
    context[POD_CIDRS]["n9"] = "10.244.9.0/24,fd00:2::900/120"
    assert known_steps.find("entries_added").apply(context, [NEW]) == {}
    assert files[OTHER] == ROUTES.format(2) + ROUTES.format(9)
    known_steps.find("entries_added").undo(context, NEW)
    assert files[OTHER] == ROUTES.format(2)


def test_a_model_with_the_references_ipv6_range_does_not_pass_it_on(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    installer, model = workers.ModelWorkers(tmp_path), stored.read(RELEASED_MODEL)
    assert model.texts[OTHER] == "fd00:2::100/120"
    monkeypatch.setattr(installer, "usable_model", lambda: model)
    fakes = Fakes(tmp_path, [NEW])
    fakes.ssh.machines["m1"] = FakeMachine({})
    session: Any = fakes.context
    source = installer.prepare_build(session, examples.state(dual(1, 2).node), [NEW], print, joining=True).source
    assert source
    assert source.model.texts[OTHER] == "{{ scaler.pod_cidr6 }}"


def etcd(text: str, certificate: str = "") -> master.Part:
    files = {"/unit": FoundFile(text=text), "/crt": FoundFile(text=certificate)}
    commands = {"etcd": ("etcd", "--cert-file=/crt", "--key-file=/key")}
    return master.Part(N1, ComponentFiles(units=(), commands=commands, files=files, kubeconfigs={}))


@pytest.mark.parametrize("written", ["fd00::1", "FD00:0::0001"])
def test_a_new_member_listens_on_its_own_ipv6_address(written: str) -> None:
    text = "--listen-client-urls=https://{}:2379,https://[{}]:2379,https://[fd00::1:5]:2379"
    part = master.with_ipv6(SSH, etcd(text.format(N1.address, written)), [NEW])
    assert master_bundle.with_address(part, NEW)["/unit"] == text.format(NEW.address, "fd00::9")


def test_a_new_certificate_has_the_hosts_ipv6_address() -> None:
    ca = trustme.CA()
    part = master.with_ipv6(SSH, etcd("", ca.issue_cert("fd00::1").cert_chain_pems[0].bytes().decode()), [NEW])
    cas = {"/crt": Pair(ca.cert_pem.bytes(), ca.private_key_pem.bytes())}
    assert "fd00::9" in alternative_names(
        master_credentials.issue([part], cas, NEW, "", datetime.now(UTC))["/crt"].decode()
    )


def test_refuses_a_member_without_an_ipv6_address_to_listen_on() -> None:
    ssh: Any = TableSsh(lambda on, argv: respond(on, argv if on == N1 else ()))
    with pytest.raises(PreflightError) as caught:
        master.with_ipv6(ssh, etcd("--listen-peer-urls=https://[fd00::1]:2380"), [NEW])
    assert caught.value.message == naming("n9", "IPv6")


def test_an_ipv6_url_of_a_member_has_brackets() -> None:
    files = master_bundle.member_files(etcd("--initial-cluster=x"), NEW.at("fd00::9"), "")
    assert files["/unit"] == "--initial-cluster=n9=https://[fd00::9]:2380"
