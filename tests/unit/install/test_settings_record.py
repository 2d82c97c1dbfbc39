"""The digest of a node's settings changes with its files, and with nothing else."""

from __future__ import annotations

import hashlib
from pathlib import Path
from typing import Any

import pytest

from scaler import assets
from scaler.clients.ansible import templates
from scaler.errors import InputError
from scaler.install import settings_record
from scaler.inventory import role_files
from scaler.inventory.variables import all_names
from tests.fakes.context import cluster, host
from tests.messages import naming


def digest(directory: Path, *, master: bool = False, variables: Any = None, **settings: Any) -> str:
    node = host("n1", 11).model_copy(update={"variables": variables or {}})
    return settings_record.digest(cluster(directory, workers=(node,), **settings), node, master=master)


@pytest.mark.parametrize(
    ("change", "on_workers"),
    [
        ({"variables": {"kubelet_max_pods": 200}}, True),
        ({"variables": {"kubelet_config": {"maxPods": 9}}}, True),
        ({"cni_masquerade": False}, True),
        ({"containerd_proxy": "proxy:3128"}, True),
        ({"variables": {"kube_apiserver_extra_args": {"v": 4}}}, False),
        ({"variables": {"etcd_config": {"snapshot-count": 5}}}, False),
        ({"kube_apiserver_files": {"/etc/oidc.crt": "/missing"}}, False),
    ],
)
def test_a_setting_changes_the_digest_of_its_hosts(tmp_path: Path, change: Any, *, on_workers: bool) -> None:
    assert digest(tmp_path, master=True, **change) != digest(tmp_path, master=True)
    assert (digest(tmp_path, **change) != digest(tmp_path)) is on_workers


@pytest.mark.parametrize(
    "change",
    [
        {"kubernetes_version": "1.33.1", "etcd_version": "3.6.1", "cni_plugins_version": "1.7.1"},
        {"api_endpoint": "10.0.0.9:8443", "vip": "10.0.0.9", "masters_are_loadbalancers": True},
        {"masters": (host("m1", 1), host("m2", 2))},
        {"pki_dir": "/another/pki", "timeout_factor": 3},
        {"variables": {"kubelet_max_pods": 110, "node_pod_cidr": "10.244.1.0/24", "haproxy_maxconn": 9}},
    ],
)
def test_other_changes_keep_the_digest(tmp_path: Path, change: Any) -> None:
    assert digest(tmp_path, master=True, **change) == digest(tmp_path, master=True)


@pytest.mark.parametrize("word", ["abc", "hunter2"])
def test_the_digest_depends_on_no_password_machine_or_release(tmp_path: Path, word: str) -> None:
    variables = {
        "kubelet_environment": [f"HTTPS_PROXY=http://ops:{word}@proxy", f"API_TOKEN=two words {word}"],
        "kube_apiserver_extra_args": {"client-secret": word},
    }
    settings: dict[str, Any] = {
        "containerd_proxy": f"ops:{word}@proxy:3128",
        "etcd_files": {"/etc/etcd/crl": tmp_path / word},
    }
    assert digest(tmp_path, master=True, variables=variables, **settings) == "v1:f43a87bced1c04d3"


def test_each_variable_of_a_nodes_templates_is_recorded_or_left_out_on_purpose() -> None:
    declarations = str([role_files.defaults_of("worker"), role_files.defaults_of("master")])
    used: set[str] = set()
    for path in assets.TEMPLATES.glob("*/*"):
        template = str(path.relative_to(assets.TEMPLATES))
        if template in declarations:
            used |= templates.variables_of(template) & all_names()
    assert "kubelet_max_pods" in used
    assert used - settings_record.NOT_RECORDED <= settings_record.recorded_defaults(("worker", "master")).keys()


@pytest.mark.parametrize(
    ("bundle", "revision", "checksum"), [("worker", 3, "53f3b784b34d"), ("master", 1, "e3ce99a2656e")]
)
def test_the_revision_follows_the_templates(
    tmp_path: Path, bundle: role_files.BundleName, revision: int, checksum: str
) -> None:
    """If the files have changed, raise TEMPLATE_REVISIONS, so that status reports the nodes with the previous ones."""
    known = cluster(tmp_path, kubernetes_version="1.33.1", cni_routing="bgp-mesh", loadbalancer="local")
    files = role_files.render(known, host("n1", 11), bundle, {"node_pod_cidr": "10.244.1.0/24"}).files
    rendered = repr(sorted((file.path, file.mode, file.content) for file in files))
    assert hashlib.sha256(rendered.encode()).hexdigest()[:12] == checksum
    assert settings_record.TEMPLATE_REVISIONS[bundle] == revision


def test_rendering_names_a_file_that_cannot_be_read(tmp_path: Path) -> None:
    known = cluster(tmp_path, etcd_files={"/etc/etcd/crl": Path("/missing/crl")})
    with pytest.raises(InputError) as raised:
        role_files.render(known, known.masters[0], "etcd", {})
    assert raised.value.message == naming("m1", "/missing/crl")


def test_a_pools_files_and_logins_count_without_their_local_paths_and_passwords(tmp_path: Path) -> None:
    hosts = (host("n1", 11).model_copy(update={"pool": "gpu"}), host("n2", 12))

    def digests(word: str, mode: str) -> dict[str, str]:
        pool = {
            "worker_files": {"/etc/gpu.conf": {"src": f"/missing/{word}", "mode": mode}},
            "registries": {"example.com": {"ca": f"/missing/{word}", "username": "ops", "password": word}},
        }
        return settings_record.digests(cluster(tmp_path, workers=hosts, pools={"gpu": pool}), hosts, master=False)

    assert digests("one", "0600") == digests("two", "0600") != digests("one", "0644")
    assert digests("one", "0600")["n2"] == digest(tmp_path)
