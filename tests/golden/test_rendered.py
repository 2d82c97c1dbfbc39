from __future__ import annotations

import os
import re
import shlex
import tomllib
from typing import TYPE_CHECKING

import pytest
from ruamel.yaml import YAML

from scaler import assets
from scaler.clients.ansible.templates import render
from scaler.clients.local.process import run
from scaler.clients.probes.components import config_files, read
from scaler.clients.probes.components.model import HostProperties, Text
from scaler.lint import rules
from scaler.model import versions
from tests.golden.templates import AXES, GOLDEN, MINORS, OF_THE_CONTROLLER, UNITS, VALUES, axis, rendered

if TYPE_CHECKING:
    from pathlib import Path

UPDATE = "SCALER_UPDATE_GOLDEN"
FILES = [
    *UNITS.values(),
    "kubelet/config.yaml",
    "kube-proxy/config.yaml",
    "kube-apiserver/audit-policy.yaml",
    "kube-apiserver/kube-apiserver.env",
    "bird/bird.conf",
    "bird/pod-bird.service",
    "containerd/config.toml",
    "containerd/containerd.service",
    "containerd/proxy.env",
    "etcd/etcd.conf",
    "etcd/etcd.yaml",
    "etcd/etcd.service",
    "haproxy/haproxy.cfg",
    "host/90-kubernetes.conf",
    "host/modules.conf",
    "images/scaler-images.service",
    "keepalived/keepalived.conf",
    "kube-lb/haproxy.cfg",
    "kube-lb/kube-lb.service",
    "nginx/nginx.conf",
    "routed/10-routed.conflist",
    "routed/networkd.conf",
    "routed/pod-routes.service",
]
CASES = [(file, minor) for file in FILES for minor in (AXES[file][1] if file in AXES else MINORS)]


def place(file: str, minor: str) -> Path:
    """Return where the golden file of one minor would be, like ``1.20/…`` or ``etcd-3.4/…``."""
    return GOLDEN / (f"{file.partition('/')[0]}-{minor}" if file in AXES else minor) / file


def golden(file: str, minor: str) -> Path | None:
    """Return the golden file that holds for ``minor``: that of the newest minor which is not newer."""
    minors = axis(file)[1]
    until = minors[: minors.index(minor) + 1]
    return next((path for each in reversed(until) if (path := place(file, each)).exists()), None)


@pytest.fixture(scope="session", autouse=True)
def updated() -> None:
    """Write the golden files again on request; a minor has a file only where it differs from the one before."""
    if not os.environ.get(UPDATE):
        return
    for file in FILES:
        before = ""
        for minor in axis(file)[1]:
            text, path = rendered(file, minor), place(file, minor)
            path.unlink(missing_ok=True)
            if text != before:
                path.parent.mkdir(parents=True, exist_ok=True)
                path.write_text(text, encoding="utf-8")
            before = text


@pytest.mark.parametrize(("file", "minor"), CASES)
def test_a_file_is_rendered_as_it_always_was(file: str, minor: str) -> None:
    path = golden(file, minor)
    assert path is not None, f"no golden file; write it with {UPDATE}=1"
    assert rendered(file, minor) == path.read_text(encoding="utf-8"), f"{path}: look at the change, then {UPDATE}=1"


def test_every_golden_file_is_rendered() -> None:
    found = {path.relative_to(path.parents[1]).as_posix() for path in GOLDEN.glob("*[0-9]/*/*")}
    assert found == set(FILES)


def test_every_template_with_flags_or_fields_has_a_golden_file() -> None:
    secrets = {"kubeconfig.j2", "kube-apiserver/encryption.yaml.j2", "containerd/registry-passwords.toml.j2"}
    found = {path.relative_to(assets.TEMPLATES).as_posix() for path in assets.TEMPLATES.rglob("*.j2")}
    on_hosts = {name for name in found if not name.startswith(OF_THE_CONTROLLER)}
    assert on_hosts - secrets == {f"{file}.j2" for file in FILES}


@pytest.mark.parametrize("minor", MINORS)
@pytest.mark.parametrize("component", UNITS)
def test_no_flag_of_a_unit_is_one_that_its_version_removed(component: str, minor: str) -> None:
    flags = re.findall(r"(?<=\s)--([a-z0-9-]+)", rendered(UNITS[component], minor))
    assert flags
    assert [flag for flag in flags if not versions.has_flag(f"{minor}.0", component, flag)] == []


@pytest.mark.parametrize("component", UNITS)
def test_no_flag_of_a_unit_is_given_twice(component: str) -> None:
    flags = re.findall(r"(?<=\s)--([a-z0-9-]+)", rendered(UNITS[component], "1.20"))
    assert len(flags) == len(set(flags))


@pytest.mark.parametrize("minor", MINORS)
@pytest.mark.parametrize("file", ["kubelet/config.yaml", "kube-proxy/config.yaml"])
def test_every_field_of_a_configuration_is_one_that_its_version_knows(file: str, minor: str) -> None:
    config = config_files.read_yaml(file, rendered(file, minor))
    assert config.fields
    assert [f.name for f in config.fields if not versions.has_field(f"{minor}.0", config.kind, f.name)] == []


@pytest.mark.parametrize("minor", MINORS)
@pytest.mark.parametrize("name", UNITS)
def test_lint_has_no_finding_in_what_is_rendered_for_a_version(name: str, minor: str) -> None:
    configs = {
        "/var/lib/kubelet/config.yaml": "kubelet/config.yaml",
        "/var/lib/kube-proxy/config.yaml": "kube-proxy/config.yaml",
    }
    component = read.of_unit(
        name,
        [Text(path=UNITS[name], text=rendered(UNITS[name], minor))],
        environment={"/etc/kubernetes/kube-apiserver.env": rendered("kube-apiserver/kube-apiserver.env", minor)},
        configs={path: rendered(file, minor) for path, file in configs.items()},
    )
    at = f"{minor}.0"
    found = rules.examine("m1", rules.LintSubject(component, at, at, at, HostProperties(cgroup=2, kernel="6.1.0")))
    # The kubelet of these three has its endpoint by a flag alone, and warns that the flag beside it will go.
    known = {"--container-runtime"} if minor in {"1.24", "1.25", "1.26"} else set()
    assert [f.message for f in found if f.message.split()[0] not in known] == []
    assert len(component.flags) > 1


@pytest.mark.parametrize("minor", MINORS)
@pytest.mark.parametrize("mode", ["", "iptables", "ipvs", "nftables"])
def test_kube_proxy_gets_its_mode_and_the_settings_that_it_needs(mode: str, minor: str) -> None:
    text = rendered("kube-proxy/config.yaml", minor, kube_proxy_mode=mode)
    document = YAML(typ="safe", pure=True).load(text)
    assert document["mode"] == (mode or "iptables")
    assert document.get("ipvs") == ({"scheduler": "rr"} if mode == "ipvs" else None)
    gated = mode == "nftables" and minor in {"1.29", "1.30"}
    assert document.get("featureGates") == ({"NFTablesProxyMode": True} if gated else None)


@pytest.mark.parametrize("routing", ["bgp-mesh", "bgp-reflector"])
def test_routes_are_followed_for_bird_where_it_tells_them(routing: str) -> None:
    unit = rendered("routed/pod-routes.service", "1.20", cni_routing=routing)
    assert f"--routing={routing} --as-number=64512 --birdc=/usr/sbin/birdc\n" in unit
    assert "RuntimeDirectory=pod-routes\n" in unit
    assert "--routing" not in rendered("routed/pod-routes.service", "1.20")


@pytest.mark.parametrize("minor", MINORS)
def test_the_kubelet_gets_its_runtimes_endpoint_once(minor: str) -> None:
    unit, config = rendered("kubelet/kubelet.service", minor), rendered("kubelet/config.yaml", minor)
    assert ("--container-runtime-endpoint=" in unit) != ("containerRuntimeEndpoint:" in config)


@pytest.mark.parametrize("minor", AXES["etcd/etcd.yaml"][1])
def test_no_option_of_etcd_is_one_that_its_version_removed(minor: str) -> None:
    document = YAML(typ="safe", pure=True).load(rendered("etcd/etcd.yaml", minor))
    assert [option for option in document if not versions.has_flag(f"{minor}.0", "etcd", option)] == []


@pytest.mark.parametrize("minor", AXES["containerd/config.toml"][1])
def test_containerds_file_is_toml_that_its_version_reads_without_a_word(minor: str) -> None:
    text = rendered("containerd/config.toml", minor)
    document = tomllib.loads(text)
    assert document["version"] == (3 if minor.startswith("2") else 2)
    (plugin,) = [p for name, p in document["plugins"].items() if "runtimes" in p.get("containerd", {})]
    assert plugin["containerd"]["runtimes"]["runc"]["options"] == {"SystemdCgroup": True}
    component = read.of_unit("containerd", [], environment={}, configs={"/etc/containerd/config.toml": text})
    assert rules.examine("n1", rules.LintSubject(component, f"{minor}.0", f"{minor}.0", "1.30.0")) == []


@pytest.mark.parametrize(("version", "local"), [("", False), ("1.6.20", False), ("2.3.8", True)])
def test_images_are_imported_without_the_transfer_service_where_ctr_has_the_flag(version: str, *, local: bool) -> None:
    text = render("images/scaler-images.service.j2", **{**VALUES, "containerd_version": version})
    assert ("import --local\n" in text) == local


@pytest.mark.parametrize(("size", "flags"), [(100 << 20, ["--no-unpack"]), ((100 << 20) + 1, [])])
def test_only_large_images_are_unpacked_at_once(tmp_path: Path, size: int, flags: list[str]) -> None:
    text = render("images/scaler-images.service.j2", **{**VALUES, "images_ctr": "echo ctr", "images": ["a.tar"]})
    (line,) = re.findall(r"(?m)^ExecStart=(.*)", text.replace("/var/lib/scaler/images", str(tmp_path)))
    with (tmp_path / "a.tar").open("wb") as archive:
        archive.truncate(size)
    words = run(shlex.split(line.replace("$$", "$").replace("%%", "%"))).out.split()[1:]
    assert [word for word in words if word != "--local"] == ["-n", "k8s.io", "images", "import", *flags, archive.name]


def test_a_containerd_of_the_distribution_gets_a_file_that_all_versions_read() -> None:
    assert render("containerd/config.toml.j2", **{**VALUES, "containerd_version": ""}).startswith("version = 2")


@pytest.mark.parametrize("file", [file for file in FILES if file.endswith((".yaml", ".conflist"))])
def test_a_file_of_yaml_or_json_can_be_read(file: str) -> None:
    assert isinstance(YAML(typ="safe", pure=True).load(rendered(file, axis(file)[1][0])), dict)


@pytest.mark.parametrize(
    ("nameserver", "used"), [("127.0.0.53", "run/systemd/resolve/resolv.conf"), ("10.0.0.2", "etc/resolv.conf")]
)
def test_pods_never_get_the_hosts_stub_resolver(tmp_path: Path, nameserver: str, used: str) -> None:
    unit = rendered("kubelet/kubelet.service", "1.37", kubelet_resolv_conf="")
    (tmp_path / "etc").mkdir()
    (tmp_path / "run").mkdir()
    (tmp_path / "etc/resolv.conf").write_text(f"# the host's own\nnameserver {nameserver}\n")
    command = unit.partition("\nExecStartPre=")[2].partition("\nExecStart=")[0]
    # As systemd reads it, with the host's root somewhere else.
    words = shlex.split(command.replace("\\\n", "").replace("$$", "$"))
    words[-1] = re.sub(r"(?<![\w.])/(?=etc|run)", f"{tmp_path}/", words[-1])
    run(words)
    assert (tmp_path / "run/kubelet-resolv.conf").readlink() == tmp_path / used
    assert "resolvConf: /run/kubelet-resolv.conf\n" in rendered("kubelet/config.yaml", "1.37", kubelet_resolv_conf="")


def test_coredns_forwards_only_if_it_has_upstream_servers() -> None:
    document = {
        "coredns_image": "registry.example/coredns:v1",
        "cluster_dns": "10.96.0.10",
        "cluster_domain": "cluster.local",
    }
    for forward, lines in (("/etc/resolv.conf", 1), ("", 0)):
        text = render("coredns/coredns.yaml.j2", **document, coredns_forward=forward)
        objects = {each["kind"]: each for each in YAML(typ="safe", pure=True).load_all(text)}
        assert objects["ConfigMap"]["data"]["Corefile"].count("forward . ") == lines
        assert objects["Service"]["spec"]["clusterIP"] == "10.96.0.10"


@pytest.mark.parametrize("restricted", [False, True])
def test_containerd_is_protected_from_the_oom_killer_where_it_can_be(*, restricted: bool) -> None:
    unit = render("containerd/containerd.service.j2", **VALUES | {"containerd_restrict_oom_score_adj": restricted})
    assert ("OOMScoreAdjust=-999" in unit.splitlines()) is not restricted
