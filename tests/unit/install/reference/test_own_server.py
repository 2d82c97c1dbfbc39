"""A copy of a master does not depend on that master, and does not get the load balancer of the API endpoint."""

from __future__ import annotations

from datetime import UTC, datetime
from types import SimpleNamespace

import pytest

from scaler.host.common import Socket
from scaler.host.read import files
from scaler.install.reference import master, master_credentials
from scaler.install.reference.component_files import ComponentFiles, FoundFile, FoundKubeconfig
from scaler.install.reference.master_bundle import master_files
from scaler.model.worker_model import NodeValues
from scaler.pki.certificates import SERVER, CertificateSubject, alternative_names, issue
from tests.certificates import create_ca
from tests.fakes.context import host
from tests.unit.install.reference.workers import OTHER, model_of, worker

M1, M2 = host("m1", 1), host("m2", 2)
OWN, VIP = "https://10.0.0.2:6443", "https://10.0.0.100:8443"
BALANCER_ON_M1 = ["https://m1:8443", "https://10.0.0.1:8443", "https://m1"]
SERVERS = [
    *((f"https://{name}:6443", OWN) for name in ("10.0.0.1", "m1", "M1.example.test")),
    *((url, url) for url in (VIP, "https://127.0.0.1:6443", "https://10.0.0.10:6443", "https://m10:6443")),
]


@pytest.mark.parametrize(("old", "new"), SERVERS)
def test_controllers_use_their_own_server_and_tokens_keep_their_issuer(old: str, new: str) -> None:
    def texts(server: str) -> dict[str, str]:
        return {
            "/token.kubeconfig": f"clusters:\r\n- cluster:\r\n    server: {server}\r\n",
            "/json.kubeconfig": f'{{"server":"{server}/"}}',
            "/unit": f"--master '{server}' --service-account-issuer={old} --api-audiences={old}",
            "/webhook.kubeconfig": f"server: {old}",
        }

    found = {path: FoundFile(text=text) for path, text in texts(old).items()}
    setup = ComponentFiles(units=(), commands={"kube-apiserver": ("kube-apiserver",)}, files=found, kubeconfigs={})
    assert master_files(master.Part(M1, setup, frozenset({"/webhook.kubeconfig"})), M2, ()) == texts(new)


@pytest.mark.parametrize(("old", "new"), [*SERVERS, *((url, OWN) for url in BALANCER_ON_M1)])
def test_issued_credentials_have_the_own_server_and_all_names(old: str, new: str) -> None:
    ca, now, names = create_ca("ca"), datetime.now(UTC), (M1.address, "10.0.0.100")
    pem = issue(ca, CertificateSubject("api", addresses=names), [SERVER], now).certificate.decode()
    setup = ComponentFiles(
        units=(),
        commands={"kube-apiserver": ("kube-apiserver", "--tls-cert-file=/crt", "--tls-private-key-file=/key")},
        files={"/crt": FoundFile(text=pem)},
        kubeconfigs={"/kubeconfig": FoundKubeconfig(server=old, certificate=pem)},
    )
    issued = master_credentials.issue([master.Part(M1, setup)], {"/crt": ca, "/kubeconfig": ca}, M2, "", now)
    assert new in issued["/kubeconfig"].decode()
    assert set(alternative_names(issued["/crt"].decode())) == {*names, M2.address}


@pytest.mark.parametrize(("old", "new"), SERVERS)
def test_the_node_of_a_master_uses_its_own_server(old: str, new: str) -> None:
    original, values = worker(1, f"--master={old}", name="m1"), NodeValues(M2.name, M2.address)
    original.setup.kubeconfigs["/k/kubeconfig"] = FoundKubeconfig(server=old)
    # A line that a worker has too gets no placeholder.
    model = master.node_with_own_server(model_of(original, worker(3, f"--master={old}"), reference="m1"), M1)
    assert (values.fill(model.kubelet.server), model.rendered(values, {})[OTHER]) == (new, f"--master={new}")


def test_only_the_load_balancer_that_the_kubelet_uses_is_copied(monkeypatch: pytest.MonkeyPatch) -> None:
    places = {"kube-nginx": ("127.0.0.1", 8443), "haproxy": (M1.address, 8443), "other": ("::", 9443)}
    listeners = {
        Socket(*place, "", 0, name): [SimpleNamespace(argv=[name], on_host=lambda: True, unit=lambda: "a.service")]
        for name, place in places.items()
    }
    collector, copied = files.Collector(secrets=False), list[str]()
    collector.kubeconfigs["/kubeconfig"] = {"server": "https://127.0.0.1:8443"}
    monkeypatch.setattr(files, "listeners", lambda: listeners)
    monkeypatch.setattr(collector, "add_service", lambda process: copied.extend(process.argv))
    collector.add_local_balancer()
    assert copied == ["kube-nginx"]


@pytest.mark.parametrize("server", BALANCER_ON_M1)
def test_the_node_of_a_master_expects_no_load_balancer_on_its_own_address(server: str) -> None:
    original = worker(1, f"--master={server}", name="m1")
    original.setup.kubeconfigs["/k/kubeconfig"] = FoundKubeconfig(server=server)
    model = master.node_with_own_server(model_of(original), M1)
    values = NodeValues(M2.name, M2.address)
    assert values.fill(model.kubelet.server) == OWN
    assert model.rendered(values, {})[OTHER] == f"--master={OWN}"
