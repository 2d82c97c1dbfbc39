"""``role_files.render`` gives the files and units that the real playbooks send to a host."""

from __future__ import annotations

import ast
import base64
import json
from contextlib import closing
from typing import TYPE_CHECKING, Any

import pytest

from scaler.clients.ansible.playbooks import RunnerPlaybooks
from scaler.clients.local.files import private_directory
from scaler.engine.host_context import run_playbook
from scaler.inventory import node_inputs, role_files
from scaler.model.inventory import Connection, Host
from tests.certificates import create_ca, saved_on_windows
from tests.fakes.context import Fakes
from tests.vault import encrypt, give_password

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator
    from pathlib import Path

pytestmark = pytest.mark.ansible
GROUPS = {"worker": "workers", "master": "masters", "etcd": "etcd", "loadbalancer": "loadbalancers"}
# Text that would change if it were evaluated as Jinja or as a literal.
FLAGS = {"jinja": "{{ 6 * 7 }} {% raw %}", "number": "1.30", "list": "[1,2]", "flag": True, "none": None}
VARIABLES: dict[str, Any] = {
    "kubelet_max_pods": 200,
    "kubelet_config": {"evictionHard": {"memory.available": "5%"}, "note": "{{ node_ip }}"},
    "kubelet_extra_args": FLAGS,
    "kubelet_environment": ["NOTE=ü {{ x }}"],
    "kube_proxy_config": {"iptables": {"syncPeriod": "1m"}},
    "host_sysctls": ["vm.swappiness = 1"],
    "containerd_config": {"debug": {"level": "{{ warn }}"}},
    "host_modules": [],
    "operating_system": "rhel",
    "etcd_config": {"quota-backend-bytes": 4 << 30},
    "kube_apiserver_extra_args": FLAGS,
    "kube_apiserver_anonymous_auth": False,
    "kube_controller_manager_extra_args": FLAGS,
    "kube_scheduler_environment": ["GOGC=50"],
    "haproxy_maxconn": 99,
    "keepalived_interface": "bond0",
}
ISSUED = b"issued"


@pytest.fixture(scope="module")
def playbooks() -> Iterator[RunnerPlaybooks]:
    with private_directory() as private, closing(RunnerPlaybooks(private / "known_hosts", private)) as runner:
        yield runner


def many_settings(directory: Path, bundle: str) -> dict[str, Any]:
    users_file = directory / "{{ policy }}.yaml"
    users_file.write_bytes(b"\xef\xbb\xbf{{ kept }}\r\n\xff")
    encrypted = directory / "encrypted"
    encrypted.write_text(encrypt(users_file.read_bytes()))
    (directory / "registry.crt").write_bytes(saved_on_windows(create_ca("registry")))
    worker_files = {
        "/etc/encrypted.conf": encrypted.name,
        "/etc/plain.conf": users_file.name,
        "/etc/gpu.conf": {"src": users_file.name, "mode": "0644", "units": ["gpu.service", "kubelet.service"]},
    }
    return {
        "pools": {"gpu": {"worker_files": worker_files, "kubelet_config": {"maxPods": 9}}},
        "registries": {"a.example.com": {"ca": "registry.crt", "username": "ops", "password": 'p"{{ w }}'}},
        "kubernetes_version": "1.33.1",
        "etcd_version": "3.6.1",
        "runtime_source": "store",
        "containerd_version": "2.1.1",
        "runc_version": "1.3.0",
        "cni_plugins_version": "1.7.1",
        "pod_cidr": "10.244.0.0/16,fd00:1::/56",
        "cni_routing": "bgp-mesh",
        "cni_masquerade_except": ["192.0.2.0/24"],
        "kube_proxy_mode": "ipvs",
        "loadbalancer": "local" if bundle == "worker" else "nginx",
        "vip": "10.0.0.5",
        "bin_dir": "/opt/bin",
        "images": ["pause/v3.9/linux-amd64/pause.tar"],
        "containerd_proxy": "http://ops:p%40ss@proxy.example.com:3128",
        "registry_mirrors": {"docker.io": ["https://a.example.com/", "https://b.example.com/v2/hub"]},
        "kube_apiserver_files": {
            "/etc/kubernetes/audit-policy.yaml": users_file,
            "/etc/kubernetes/pki/sa.pub": encrypted,
        },
        "etcd_files": {"/etc/etcd/pki/ca.crt": users_file, "/etc/etcd/own": encrypted},
    }


def write_credentials(directory: Path, names: Iterable[str]) -> dict[str, Any]:
    """Write a file for each credential, and return the variables with which a join names them."""
    directory.mkdir(exist_ok=True)
    for name in filter(None, ("ca.crt", *names)):
        (directory / name).write_bytes(ISSUED + name.encode())
    return {
        name: directory if name.endswith("_pki") else directory / "ca.crt" for name in role_files.CREDENTIAL_VARIABLES
    }


@pytest.fixture(autouse=True)
def _vault_password(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    give_password(tmp_path, monkeypatch)


@pytest.mark.parametrize("has_settings", [False, True])
@pytest.mark.parametrize("bundle", GROUPS)
def test_renders_what_ansible_sends(
    playbooks: RunnerPlaybooks, tmp_path: Path, bundle: role_files.BundleName, *, has_settings: bool
) -> None:
    plain = Host(name="1e3", connection=Connection(address="127.0.0.2"))
    tuned = Host(
        name="tuned", connection=Connection(address="127.0.0.3"), arch="arm64", pool="gpu", variables=VARIABLES
    )
    settings = (
        many_settings(tmp_path, bundle) if has_settings else {"kube_proxy_mode": "iptables", "pools": {"gpu": {}}}
    )
    context = Fakes(tmp_path, [plain, tuned], **settings, **{GROUPS[bundle]: (plain, tuned)}).context
    context.playbooks = playbooks
    cluster = context.cluster
    # In place of a host's Python: it saves the request, and changes nothing.
    recorder = tmp_path / "recorder"
    recorder.write_text('cat > "$1"; echo {}')
    rendered = {}
    variables = {}
    manifest = ""
    for host in (plain, tuned):
        is_new = (host is tuned) == has_settings
        own_variables = {
            "scaler_profile": "cis" if is_new else "legacy",
            "cni_masquerade": is_new,
            "reserve_resources": is_new,
            "etcd_wanted": host is tuned,
            "node_pod_cidr": "10.244.1.0/24",
            "node_ip6": "fd00::1",
        }
        rendered[host.name] = role_files.render(cluster, host, bundle, own_variables)
        manifest += "".join(f"{'0' * 64}  {name}\n" for name in rendered[host.name].binaries.values())
        variables[host.name] = {
            **own_variables,
            **node_inputs.read(cluster, host),
            **write_credentials(tmp_path / "issued", rendered[host.name].credentials.values()),
            "lb_masters": [{"name": master.name, "address": master.address} for master in cluster.masters],
            "ansible_connection": "local",
            "ansible_python_interpreter": f"sh {recorder} {tmp_path / host.name}",
        }
    cluster.settings.binaries_manifest.write_text(manifest)

    assert run_playbook(context, f"{bundle}_install.yml", GROUPS[bundle], [plain, tuned], variables, check=True) == {}

    for name, expected in rendered.items():
        first_line = (tmp_path / name).read_text().partition("\n")[0]
        request = json.loads(ast.literal_eval(first_line.removeprefix("REQUEST = ")))
        assert_equal(expected, request["params"])


def assert_equal(rendered: role_files.RoleBundle, sent: dict[str, Any]) -> None:
    for unit in sent["units"]:
        unit.pop("when", None)
    assert rendered.units == sent["units"]
    entries = {entry["dest"]: entry for entry in sent["files"]}
    contents = {path: base64.b64decode(entry.pop("content")) for path, entry in entries.items() if "content" in entry}
    assert "ANSIBLE_VAULT" not in str(contents)
    assert rendered.binaries.keys() == entries.keys() - contents.keys()
    issued = {path: ISSUED + (name or "ca.crt").encode() for path, name in rendered.credentials.items()}
    assert issued | rendered.contents == contents
    for file in rendered.files:
        entry = entries[file.path]
        del entry["sha256"]
        # apply also replaces a file that a join writes only if it is missing.
        entry.pop("keep", None)
        assert file.as_entry("source") == entry | {"src": "source"}
