"""What operators write reaches the programs on hosts as it is, also on old systems, or is refused."""

from __future__ import annotations

import json
import os
import re
import shutil
import subprocess
import sys
import tomllib
from pathlib import Path
from typing import Any
from urllib.parse import unquote, urlsplit

import pytest
import yaml
from hypothesis import given
from hypothesis import strategies as st

from scaler import assets
from scaler.errors import InputError
from scaler.inventory import reading
from scaler.model.runtime import proxy_url
from scaler.setup.show import without_secrets
from tests.golden.templates import VALUES, rendered
from tests.unit.examples import settings

with_systemd = pytest.mark.skipif(not shutil.which("systemd-analyze"), reason="needs systemd-analyze")
PROXY = "http://ops:p%40s%s@w/#$x@127.0.0.1:3128"


def as_systemd_reads(directory: Path, **changes: Any) -> str:
    unit = directory / "kubelet.service"
    unit.write_text(rendered("kubelet/kubelet.service", "1.30", **changes))
    (directory / "containerd.service").write_text("[Service]\nExecStart=/bin/true\n")
    environment = {**os.environ, "SYSTEMD_LOG_LEVEL": "debug"}
    argv = ["systemd-analyze", "verify", "--man=no", str(unit)]
    return subprocess.run(argv, env=environment, capture_output=True, check=False).stdout.decode()


@with_systemd
def test_systemd_reads_the_kubelets_environment_as_it_was_written(tmp_path: Path) -> None:
    written = ["A=a b", "B=%H", "X=http://u:p%40ss@h:3128", "C=$HOME 'x' \"y\" z\\", "D=ExecStart=", "E=", "F=é\t#;"]
    dump = as_systemd_reads(tmp_path, kubelet_environment=[*written, '"G=quoted already"'], kubelet_extra_args={"v": 3})
    assert re.findall(r"\tEnvironment: (.*)", dump) == [*written, "G=quoted already"]
    assert re.search(r"Command Line: .* --v=3\n", dump)


@with_systemd
def test_a_carriage_return_stays_inside_its_flag(tmp_path: Path) -> None:
    dump = as_systemd_reads(tmp_path, kubelet_extra_args={"a": "1\rUser=nobody", "last": 1})
    assert re.search(r'Command Line: .* "--a=1\\rUser=nobody" --last=1\n', dump)


def test_a_domain_that_looks_like_a_number_stays_text() -> None:
    assert yaml.safe_load(rendered("kubelet/config.yaml", "1.30", cluster_domain="123"))["clusterDomain"] == "123"


def read_with(directory: Path, **variables: Any) -> Any:
    shutil.copytree(assets.INVENTORIES / "example", directory / "c")
    with (directory / "c" / "group_vars" / "all.yml").open("a", encoding="utf-8") as file:
        file.write(yaml.safe_dump(variables))
    return reading.read(directory / "c")


@pytest.mark.parametrize(
    ("name", "value", "why"),
    [
        ("kubelet_environment", ["A=1", "B=s3cret\nc"], "entry 2 has a line break"),
        ("kubelet_environment", ["B=b\rc"], "has a line break"),
        ("kubelet_environment", ["s3cret"], "is not NAME=VALUE"),
        ("kubelet_environment", [{"A": "s3cret"}], "is not a text like NAME=VALUE"),
        ("host_sysctls", ["a = 1\nb"], "is not NAME = VALUE"),
        ("host_modules", ["a\nb"], "has a line break"),
        ("kubelet_resolv_conf", "/a\nreadOnlyPort: 1", "has a line break"),
        ("cni_bin_dir", '/opt/"cni', "has the character"),
        ("images_ctr", "/opt/my tools/ctr", "has the character"),
        ("kube_apiserver_issuer", "https://a/%H", "has the character"),
        ("nginx_user", "a; daemon off", "has the character"),
        ("keepalived_interface", "eth0 }", "has the character"),
        ("containerd_proxy", "http://ops:s3cret@proxy:port", "is not the URL of a proxy"),
        ("containerd_proxy", "http://ops:s3cret@proxy\nA=b", "is not the URL of a proxy"),
        ("containerd_no_proxy", ["a\nb"], "is not a host"),
        ("registry_mirrors", {"../etc": ["https://a"]}, "is not the name of a registry"),
        ("registry_mirrors", {"docker.io": ["https://ops:s3cret@a"]}, "without a login"),
    ],
)
def test_a_value_that_would_break_a_file_is_refused(tmp_path: Path, name: str, value: object, why: str) -> None:
    with pytest.raises(InputError, match=f"{name}.*{why}") as refused:
        read_with(tmp_path, **{name: value})
    assert "s3cret" not in refused.value.message


def test_usual_values_are_accepted(tmp_path: Path) -> None:
    usual = {
        "host_sysctls": ["# Elasticsearch\nvm.max_map_count = 262144\n", "kernel.core_pattern=/tmp/%e.%p"],
        "nginx_user": "nginx nginx",
        "kubelet_environment": ["OPTS=a b"],
        "keepalived_interface": "bond0.12",
    }
    cluster = read_with(tmp_path, **usual, containerd_no_proxy="a.example, .b", registry_mirrors={"a:1": "http://m/"})
    assert usual.items() <= cluster.masters[0].variables.items()
    assert cluster.settings.containerd_no_proxy == ("a.example", ".b")
    assert cluster.settings.registry_mirrors == {"a:1": ("http://m",)}


@given(st.text(st.characters(min_codepoint=32, codec="utf-8"), min_size=1))
def test_any_password_of_a_proxy_stays_intact_and_is_not_shown(password: str) -> None:
    url = proxy_url(f"http://ops:{password}@127.0.0.1:3128")
    parts = urlsplit(url)
    assert (parts.hostname, parts.port, unquote(parts.password or "")) == ("127.0.0.1", 3128, unquote(password))
    assert proxy_url(url) == url
    assert not re.search("%(?![0-9A-Fa-f]{2})", url)
    assert "ops" not in without_secrets(settings(containerd_proxy=url).containerd_proxy)


def test_the_clusters_own_networks_are_exempt_from_the_proxy() -> None:
    assert rendered("containerd/proxy.env", "1.20", containerd_proxy=PROXY).splitlines()[2:] == [
        'HTTPS_PROXY="http://ops:p%40s%25s%40w%2F%23%24x@127.0.0.1:3128"',
        (
            'NO_PROXY="localhost,127.0.0.1,::1,10.0.0.11,10.244.0.0/16,10.96.0.0/16,10.0.0.100,.svc,.cluster.local,'
            'registry.example.com"'
        ),
    ]


@pytest.mark.parametrize(
    ("minor", "plugin"), [("1.6", "io.containerd.grpc.v1.cri"), ("2.1", "io.containerd.cri.v1.images")]
)
def test_containerd_reads_the_directory_of_mirrors(minor: str, plugin: str) -> None:
    text = rendered("containerd/config.toml", minor, registry_mirrors={"docker.io": ["https://a"]})
    assert tomllib.loads(text)["plugins"][plugin]["registry"] == {"config_path": "/etc/containerd/certs.d"}


def of_role(directory: Path, role: str, expression: str, hosts: str = "h", **variables: Any) -> Any:
    """Return the value of an expression with the defaults of ``role``, as Ansible evaluates it on the first host."""
    tasks = [
        *({"import_role": {"name": name, "tasks_from": "declare"}} for name in ("cluster", role)),
        {"copy": {"dest": str(directory / "value"), "content": f"{{{{ {expression} | to_json }}}}"}},
    ]
    (directory / "hosts").write_text(f"[loadbalancers]\n{hosts}\n")
    play = {"hosts": "all[0]", "connection": "local", "gather_facts": False, "tasks": tasks}
    (directory / "play.yml").write_text(json.dumps([play]))
    extra = json.dumps({**variables, "ansible_python_interpreter": sys.executable})
    subprocess.run(
        [str(Path(sys.executable).with_name("ansible-playbook")), "-i", "hosts", "play.yml", "-e", extra],
        env={**os.environ, "ANSIBLE_ROLES_PATH": str(assets.PLAYBOOKS / "roles")},
        cwd=directory,
        check=True,
    )
    return json.loads((directory / "value").read_text())


@pytest.mark.ansible
def test_the_role_places_mirrors_a_private_proxy_and_the_static_containerd(tmp_path: Path) -> None:
    bundle = of_role(
        tmp_path,
        "containerd",
        "_containerd_bundle.files",
        containerd_proxy=PROXY,
        registry_mirrors={"docker.io": ["https://z.example/", "http://a.example/v2/hub"], "r:5000": "https://b"},
        runtime_source="store",
        containerd_static=True,
        containerd_version="2.2.0",
    )
    files = {file["dest"]: file for file in bundle if file.get("when", True)}
    mirrors = tomllib.loads(files["/etc/containerd/certs.d/docker.io/hosts.toml"]["content"])["host"]
    assert list(mirrors.items()) == [
        ("https://z.example", {"capabilities": ["pull", "resolve"], "override_path": False}),
        ("http://a.example/v2/hub", {"capabilities": ["pull", "resolve"], "override_path": True}),
    ]
    assert list(tomllib.loads(files["/etc/containerd/certs.d/r:5000/hosts.toml"]["content"])["host"]) == ["https://b"]
    assert {"mode": "0600", "secret": True}.items() <= files["/etc/containerd/proxy.env"].items()
    assert "ops:" not in json.dumps(bundle)
    assert files["/usr/local/bin/ctr"]["binary"] == "containerd-static/v2.2.0/linux-amd64/ctr"


@pytest.mark.ansible
def test_keepaliveds_peers_keep_their_order(tmp_path: Path) -> None:
    hosts = "\n".join(f"lb{n} ansible_host=127.0.0.{n}" for n in range(1, 10))
    assert of_role(tmp_path, "keepalived", "keepalived_peers", hosts) == [f"127.0.0.{n}" for n in range(2, 10)]


def test_no_playbook_depends_on_the_order_of_a_set() -> None:
    unordered = re.compile(r"\|\s*(?:difference|symmetric_difference|union|intersect)\b(?!.*\|\s*sort)")
    assert [path.name for path in assets.PLAYBOOKS.rglob("*.yml") if unordered.search(path.read_text())] == []


# The keywords of these files that HAProxy 1.8.0 and nginx 1.14.1 were seen to accept. Try a new one there first.
_HAPROXY = "global defaults frontend backend log maxconn stats mode option timeout bind default_backend balance "
_HAPROXY += "http-check default-server server"
_NGINX = "include user pid error_log worker_processes worker_rlimit_nofile events worker_connections stream upstream "
_NGINX += "server listen proxy_pass proxy_connect_timeout proxy_next_upstream proxy_timeout"


@pytest.mark.parametrize(
    ("file", "known"),
    [("haproxy/haproxy.cfg", _HAPROXY), ("kube-lb/haproxy.cfg", _HAPROXY), ("nginx/nginx.conf", _NGINX)],
)
def test_load_balancers_get_only_keywords_of_their_oldest_version(file: str, known: str) -> None:
    assert VALUES["vip"]
    assert set(re.findall(r"(?m)^ *([a-z][\w-]*)", rendered(file, "1.20"))) - set(known.split()) == set()


def test_no_step_needs_an_option_that_systemd_219_lacks() -> None:
    source = assets.PLAYBOOKS.parent / "scaler"
    steps = [path for folder in ("steps", "maintenance") for path in (source / folder).rglob("*.py")]
    assert [path.name for path in steps if re.search(r"systemctl.*--value|Sec=infinity", path.read_text())] == []
