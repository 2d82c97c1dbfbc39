"""The inventory as Ansible reads it and as scaler writes it, on real files."""

from __future__ import annotations

import json
import shutil
import subprocess
import sys
from pathlib import Path
from typing import TYPE_CHECKING

import pytest

from scaler.clients.local import places
from scaler.clients.local.places import inventory_of
from scaler.errors import InputError
from scaler.inventory import groups as inventory_groups
from scaler.inventory import reading, writing
from scaler.model.inventory import Connection, Host
from tests.messages import naming
from tests.unit.inventory.files import HOSTS, VARIABLES

if TYPE_CHECKING:
    from scaler.model.inventory import Cluster

reads = pytest.mark.ansible


@pytest.fixture
def place(tmp_path: Path) -> Path:
    (tmp_path / "group_vars").mkdir()
    (tmp_path / "group_vars" / "all.yml").write_text(VARIABLES)
    (tmp_path / "hosts.yml").write_text(HOSTS)
    return tmp_path


def change(place: Path, old: str, new: str, name: str = "hosts.yml") -> None:
    path = place / name
    assert old in path.read_text()
    path.write_text(path.read_text().replace(old, new))


def refused(place: Path) -> str:
    with pytest.raises(InputError) as caught:
        reading.read(place)
    return f"{caught.value.message} {caught.value.hint}"


@reads
def test_an_inventory_is_read_with_its_groups_and_connections(place: Path) -> None:
    cluster = reading.read(place)
    assert [host.name for host in cluster.standby] == ["n1", "n2"]
    assert cluster.hosts()["n1"].connection.port == 2222
    assert cluster.settings.known_hosts == place / "known_hosts"


@reads
@pytest.mark.parametrize(
    ("old", "new", "expected"),
    [
        ("192.0.2.31", "999.1.1.1", "host n1: ansible_host: is not an IP address (given: '999.1.1.1')"),
        ("192.0.2.31", "010.0.2.31", "host n1: ansible_host: is not an IP address"),
        ("ansible_port: 2222", "ansible_port: 70000", "host n1: ansible_port: "),
        ("        n2: {", "        n_2: {", "is not a host name"),
        ("        n2: {", "        '{{ evil }}': {", "is not a host name"),
        ("        n2: {", "        'n2;reboot': {", "is not a host name"),
        ("192.0.2.32", "192.0.2.21", "address 192.0.2.21 belongs to both"),
        (
            "ansible_port: 2222",
            "kubelet_max_pod: 50",
            "unknown variable kubelet_max_pod did you mean kubelet_max_pods?",
        ),
        ("ansible_port: 2222", "kubelet_max_pods: many", "kubelet_max_pods: 'many' is not of type int"),
        ("ansible_port: 2222", "host_sysctls: {vm.swappiness: 1}", 'host_sysctls: ["NAME = VALUE"]'),
        ("ansible_port: 2222", "pool: wbe", "host n1: pool: 'wbe' is not one of the cluster's pools (none)"),
        ("ansible_port: 2222", "failure_domain: Rack 2", "host n1: failure_domain: is not a label's value"),
        ("        m1: {ansible_host: 192.0.2.11}  # the first", "        {}", "group 'masters' is empty"),
        ("    etcd:", "   etcd:", "hosts.yml:"),
        ("        n2: {ansible_host", "        n1: {ansible_host", "hosts.yml:17"),
    ],
)
def test_a_mistake_in_the_hosts_is_reported_with_its_location(place: Path, old: str, new: str, expected: str) -> None:
    change(place, old, new)
    assert expected in refused(place)


@reads
def test_pools_are_read_and_a_host_keeps_its_own_when_it_moves(place: Path) -> None:
    with (place / "group_vars" / "all.yml").open("a") as file:
        file.write("pools:\n  web: {min: 1, labels: {disk: ssd}, taints: ['dedicated=web:NoSchedule'], cpu: 8}\n")
    change(place, "ansible_port: 2222", "ansible_port: 2222, pool: web, failure_domain: rack-3")
    cluster = reading.read(place)
    assert (cluster.settings.pools["web"].min, cluster.settings.pools["web"].cpu) == (1, "8")
    n1 = cluster.hosts()["n1"]
    assert (n1.pool, n1.failure_domain) == ("web", "rack-3")
    writing.move(cluster, [n1], "workers")
    assert reading.read(place).working("web") == (n1,)


@reads
@pytest.mark.parametrize(
    ("old", "new", "expected"),
    [
        ('"1.20.2"', '"1.19.0"', "group_vars/all.yml: kubernetes_version 1.19.0 is not one of 1.20 to 1.37"),
        ("10.96.0.10", "10.99.0.10", "cluster_dns 10.99.0.10 is not in service_cidr"),
        ("etcd_version", "ETCD_VERSION", "did you mean etcd_version?"),
        ("etcd_version", "etcd_versoin", "unknown variable etcd_versoin"),
        ("cluster_name: prod", "cluster_name: '{{ absent }}'", "all.yml:1: cluster_name cannot be evaluated"),
    ],
)
def test_a_mistake_in_the_variables_is_reported_with_its_location(
    place: Path, old: str, new: str, expected: str
) -> None:
    change(place, old, new, "group_vars/all.yml")
    assert expected in refused(place)


@reads
def test_a_variable_of_the_operators_own_is_left_alone(place: Path) -> None:
    change(place, "ansible_port: 2222", "x_rack: 3")
    assert reading.read(place).hosts()["n1"].variables == {}


@reads
def test_hosts_that_joined_move_to_the_workers_and_everything_else_stays(place: Path) -> None:
    cluster = reading.read(place)
    (place / "hosts.yml").chmod(0o640)
    writing.move(cluster, [cluster.hosts()["n1"]], "workers")
    text = (place / "hosts.yml").read_text()
    assert text.startswith("# The head.\n")
    assert "# the first" in text
    assert "# Waiting." in text
    workers, standby = text.split("standby:")
    assert "n1: {ansible_host: 192.0.2.31, ansible_port: 2222}" in workers
    assert "n1:" not in standby
    assert "n2: {ansible_host: 192.0.2.32}" in standby
    assert (place / "hosts.yml").stat().st_mode & 0o777 == 0o640
    again = reading.read(place)
    assert [host.name for host in again.workers] == ["w1", "n1"]


@reads
@pytest.mark.parametrize("names", [["n1"], ["n2"], ["n1", "n2"]])
def test_the_file_is_what_it_was_once_all_are_back_on_standby(place: Path, names: list[str]) -> None:
    before = (place / "hosts.yml").read_bytes()
    cluster = reading.read(place)
    writing.move(cluster, [cluster.hosts()[name] for name in names], "workers")
    cluster = reading.read(place)
    writing.leave(cluster, [cluster.hosts()[name] for name in reversed(names)], [], ["workers"])
    assert (place / "hosts.yml").read_bytes() == before


@reads
def test_where_standby_is_in_no_order_a_host_comes_last(place: Path) -> None:
    change(place, "        n2: {ansible_host: 192.0.2.32}\n", "        a1: {ansible_host: 192.0.2.32}\n")
    cluster = reading.read(place)
    writing.leave(cluster, [cluster.hosts()["w1"]], [], ["workers"])
    assert [host.name for host in reading.read(place).standby] == ["n1", "a1", "w1"]


@reads
def test_a_host_of_a_nested_standby_group_moves_too(place: Path) -> None:
    change(place, "    standby:\n", "    spare:\n      children:\n        standby:\n")
    text = (place / "hosts.yml").read_text()
    head, tail = text.split("        standby:\n")
    (place / "hosts.yml").write_text(head + "        standby:\n" + tail.replace("      ", "          "))
    cluster = reading.read(place)
    writing.move(cluster, [cluster.hosts()["n2"]], "workers")
    assert [host.name for host in reading.read(place).workers] == ["w1", "n2"]


@reads
def test_a_host_given_on_the_command_line_is_written_with_its_connection(place: Path) -> None:
    cluster = reading.read(place)
    base: Host = cluster.hosts()["w1"]
    connection = base.connection.model_copy(update={"address": "192.0.2.99", "user": "ops"})
    writing.move(cluster, [base.model_copy(update={"name": "n9", "connection": connection})], "workers")
    written = reading.read(place).hosts()["n9"].connection
    assert (written.address, written.user) == ("192.0.2.99", "ops")


@reads
def test_what_stands_before_the_document_stays(place: Path) -> None:
    head = "# Owned by ops.\n\n---\n"
    (place / "hosts.yml").write_text(head + HOSTS)
    cluster = reading.read(place)
    writing.move(cluster, [cluster.hosts()["n2"]], "workers")
    assert (place / "hosts.yml").read_text().startswith(head + "# The head.\nall:\n")
    assert [host.name for host in reading.read(place).workers] == ["w1", "n2"]


@reads
@pytest.mark.parametrize("all_", ["", "all:\n"])
def test_groups_at_the_top_of_the_file_are_written_there(place: Path, all_: str) -> None:
    groups = "".join(line.removeprefix("    ") for line in HOSTS.splitlines(keepends=True)[3:])
    (place / "hosts.yml").write_text(all_ + groups)
    cluster = reading.read(place)
    writing.move(cluster, [cluster.hosts()["n1"]], "workers")
    again = reading.read(place)
    assert [host.name for host in again.workers] == ["w1", "n1"]
    assert [host.name for host in again.standby] == ["n2"]


@reads
def test_an_empty_group_takes_a_host(place: Path) -> None:
    text = (place / "hosts.yml").read_text()
    (place / "hosts.yml").write_text(text.split("    workers:")[0] + "    workers:\n    standby:\n")
    cluster = reading.read(place)
    new = cluster.masters[0].model_copy(update={"name": "n9"})
    moved = new.model_copy(update={"connection": new.connection.model_copy(update={"address": "192.0.2.99"})})
    writing.move(cluster, [moved], "workers")
    assert [host.name for host in reading.read(place).workers] == ["n9"]


@reads
def test_a_value_with_a_tag_of_ansibles_is_read(place: Path) -> None:
    change(place, "ansible_port: 2222", "x_note: !unsafe '{{ not a template }}'")
    assert reading.read(place).hosts()["n1"].address == "192.0.2.31"


@pytest.mark.parametrize("more", ["cluster_name: other\n", "images: [\n"])
def test_duplicate_or_broken_variables_are_reported_with_their_line(place: Path, more: str) -> None:
    with (place / "group_vars" / "all.yml").open("a") as file:
        file.write(more)
    assert "group_vars/all.yml:8" in refused(place) or "group_vars/all.yml:9" in refused(place)


@reads
def test_a_finding_about_the_whole_model_names_only_the_relevant_fields(place: Path) -> None:
    change(place, "192.0.2.32", "192.0.2.21")
    assert refused(place) == f"{place}/hosts.yml: address 192.0.2.21 belongs to both w1 and n2 "


@reads
def test_a_file_that_was_edited_meanwhile_is_not_written(place: Path) -> None:
    cluster = reading.read(place)
    change(place, "# The head.", "# By hand.")
    before = (place / "hosts.yml").read_bytes()
    with pytest.raises(InputError, match="was changed during this run"):
        writing.move(cluster, [cluster.hosts()["n1"]], "workers")
    assert (place / "hosts.yml").read_bytes() == before


def groups(cluster: Cluster) -> dict[str, list[str]]:
    return {name: [host.name for host in getattr(cluster, name)] for name in inventory_groups.GROUPS}


INI = """\
# The masters.
[masters]
m1 ansible_host=192.0.2.11

[etcd]
m1

[workers]
w1 ansible_host=192.0.2.21 ansible_port=2222  # rack 1

[standby]
w[2:3]

[standby:vars]
ansible_user=ops
"""


@reads
@pytest.mark.parametrize("name", ["hosts.ini", "hosts", "hosts.yml"])
def test_an_inventory_in_ini_format_is_read_whatever_its_name(place: Path, name: str) -> None:
    (place / "hosts.yml").unlink()
    (place / name).write_text(INI.replace("w[2:3]", "w2 ansible_host=192.0.2.22"))
    cluster = reading.read(place)
    assert groups(cluster) == {
        "masters": ["m1"], "etcd": ["m1"], "workers": ["w1"], "loadbalancers": [], "standby": ["w2"],
    }  # fmt: skip
    connections = cluster.hosts()["w1"].connection, cluster.hosts()["w2"].connection
    assert [(each.port, each.user) for each in connections] == [(2222, "root"), (22, "ops")]
    writing.move(cluster, cluster.standby, "workers")
    assert groups(reading.read(place))["workers"] == ["w1", "w2"]


@reads
def test_the_output_of_a_program_is_read_but_only_a_finished_change_needs_no_writing(place: Path) -> None:
    (place / "hosts.yml").unlink()
    known = {
        "masters": {"hosts": ["m1"]},
        "workers": {"hosts": ["w1"]},
        "standby": {"hosts": ["w2"]},
        "_meta": {"hostvars": {name: {"ansible_host": f"192.0.2.{n}"} for n, name in enumerate(["m1", "w1", "w2"], 1)}},
    }
    program = place / "cmdb.py"
    program.write_text(f"#!/bin/sh\ncat <<'END'\n{json.dumps(known)}\nEND\n")
    program.chmod(0o755)
    cluster = reading.read(program)
    assert [host.name for host in cluster.standby] == ["w2"]
    assert writing.move(cluster, cluster.workers, "workers", write=False) == cluster.hosts_digest
    with pytest.raises(InputError, match=r"cmdb\.py .*program") as caught:
        writing.move(cluster, cluster.standby, "workers", write=False)
    assert caught.value.hint == naming("w2", "'workers'")
    with pytest.raises(InputError) as caught:
        writing.leave(cluster, cluster.workers, [], ["workers"], write=False)
    assert caught.value.hint == naming("w1", "'workers'", "'standby'")


@reads
def test_a_directory_of_several_inventories_is_read_as_one_and_a_plugin_runs(place: Path) -> None:
    (place / "hosts.yml").rename(place / "10-hosts.yml")
    (place / "20-more.yml").write_text("plugin: ansible.builtin.constructed\nstrict: false\ngroups: {rack1: true}\n")
    for name in ("jobs.yaml", "known_hosts", "admin.kubeconfig", "README.md"):
        (place / name).write_text("[not an inventory")
    cluster = reading.read(place)
    assert [host.name for host in cluster.standby] == ["n1", "n2"]
    writing.move(cluster, cluster.standby, "workers")
    assert [host.name for host in reading.read(place).workers] == ["w1", "n1", "n2"]


KUBEASZ = """\
[etcd]
192.0.2.11

[kube_master]
192.0.2.11 k8s_nodename='master-01'

[kube_node]
192.0.2.21

[ex_lb]
#192.0.2.6 LB_ROLE=backup EX_APISERVER_VIP=192.0.2.250 EX_APISERVER_PORT=8443

[standby]
192.0.2.22 k8s_nodename=worker-02

[harbor]
localhost ansible_connection=local NEW_INSTALL=false

[all:vars]
SECURE_PORT="6443"
bin_dir="/opt/kube/bin"
k8s_nodename=''
"""


@reads
def test_an_inventory_of_kubeasz_is_read_and_written_with_its_own_names(place: Path) -> None:
    (place / "hosts.yml").unlink()
    (place / "hosts").write_text(KUBEASZ)
    (place / "group_vars" / "all.yml").rename(place / "scaler.yml")
    cluster = reading.read(place)
    assert groups(cluster) == {
        "masters": ["master-01"], "etcd": ["master-01"], "workers": ["192.0.2.21"], "loadbalancers": [],
        "standby": ["worker-02"],
    }  # fmt: skip
    assert cluster.settings.bin_dir == "/usr/local/bin"
    writing.move(cluster, cluster.standby, "workers")
    line = "192.0.2.22 k8s_nodename=worker-02\n"
    assert (place / "hosts").read_text() == KUBEASZ.replace(line, "").replace(
        "[kube_node]\n192.0.2.21\n", f"[kube_node]\n192.0.2.21\n{line}"
    )


@reads
def test_variables_of_kubespray_are_ignored_once_scaler_has_its_own_file(place: Path) -> None:
    names = {"masters": "kube_control_plane", "workers": "kube_node", "n2: {": "n2: {ip: 192.0.2.32, "}
    for old, new in names.items():
        change(place, old, new)
    foreign = "".join(f"kube_option_{number}: '{{{{ kube_version }}}}'\n" for number in range(300))
    (place / "group_vars" / "all.yml").rename(place / "scaler.yml")
    (place / "group_vars" / "k8s_cluster.yml").write_text("")
    (place / "group_vars" / "all.yml").write_text(f"cluster_name: cluster.local\n{foreign}")
    cluster = reading.read(place)
    assert (cluster.name, len(cluster.workers), len(cluster.standby)) == ("prod", 1, 2)
    change(place, "cluster_name", "cluster_nmae", "scaler.yml")
    message = refused(place)
    assert message == naming("scaler.yml:1", "cluster_nmae")
    assert message == naming("mean", "cluster_name")
    (place / "scaler.yml").unlink()
    assert refused(place) == naming("hosts.yml", "kubernetes_version, etcd_version")


@reads
def test_unknown_variables_are_refused_in_an_inventory_of_scaler(place: Path) -> None:
    foreign = "".join(f"kube_option_{number}: 1\n" for number in range(300))
    (place / "group_vars" / "all.yml").write_text(f"\n{foreign}{VARIABLES}")
    message = refused(place)
    assert "300 unknown variables:\n" in message
    assert "group_vars/all.yml:2: kube_option_0\n" in message
    assert "kube_option_299" in message
    assert message == naming(place / "scaler.yml")


@reads
def test_encrypted_values_are_decrypted_with_the_password_of_ansible(
    place: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    password = place / "password"
    password.write_text("s3cret")
    (place / "hosts.yml").rename(place / "hosts.yaml")
    program = Path(sys.executable).with_name("ansible-vault")
    argv = [str(program), "encrypt_string", "--vault-password-file", str(password), "--name", "ansible_password"]
    written = subprocess.run([*argv, "12 monkeys"], capture_output=True, text=True, check=True).stdout
    with (place / "group_vars" / "all.yml").open("a") as file:
        file.write(written)
    monkeypatch.delenv("ANSIBLE_VAULT_PASSWORD_FILE", raising=False)
    monkeypatch.chdir(place)
    message = refused(place)
    assert message == naming("all.yml:8", "ansible_password", "Ansible Vault")
    assert message == naming("ANSIBLE_VAULT_PASSWORD_FILE", "vault_password_file", "ansible.cfg")
    (place / "ansible.cfg").write_text("[defaults]\nvault_password_file = password\nlog_path = ansible.log\n")
    monkeypatch.setenv("LC_ALL", "xx_XX.UTF-8")
    monkeypatch.setenv("HOME", "/proc")
    found = reading.read(place).masters[0].connection.password
    assert found
    assert found.get_secret_value() == "12 monkeys"
    assert not (place / "ansible.log").exists()


@reads
def test_a_worker_on_standby_is_refused_with_both_groups(place: Path) -> None:
    change(place, "        n1: {", "        w1:\n        n1: {")
    assert refused(place) == naming("hosts.yml: w1:", "'workers'", "'standby'")


@reads
def test_a_variable_of_the_cluster_that_differs_between_hosts_is_refused(place: Path) -> None:
    (place / "group_vars" / "workers.yml").write_text("# Old.\nkubernetes_version: 1.19.3\n")
    message = refused(place)
    assert "group_vars/" in message
    assert message == naming("kubernetes_version", "'1.19.3'", "w1", "'1.20.2'", "m1")


@reads
@pytest.mark.parametrize(
    ("old", "new", "expected"),
    [
        ("pod_cidr: 10.244.0.0/16\n", "", "all.yml: pod_cidr: is missing: the network of all pods, like 10.244.0.0/16"),
        (
            '"1.20.2"',
            "1.30",
            "all.yml:2: kubernetes_version: is a number, in which YAML drops a last 0: write all three",
        ),
        ("192.0.2.10:6443", "https://192.0.2.10:6443", "all.yml:4: api_endpoint: is not HOST:PORT: leave out https://"),
    ],
)
def test_a_wrong_variable_is_reported_with_its_line_and_the_expected_value(
    place: Path, old: str, new: str, expected: str
) -> None:
    change(place, old, new, "group_vars/all.yml")
    assert expected in refused(place)


@reads
def test_a_version_may_begin_with_v_and_a_host_may_have_a_dns_name(place: Path, dns: dict[str, list[str]]) -> None:
    change(place, '"1.20.2"', "v1.20.2", "group_vars/all.yml")
    assert reading.read(place).settings.kubernetes_version == "1.20.2"
    change(place, "192.0.2.32", "n2.example.com")
    dns["n2.example.com"] = ["192.0.2.32"]
    assert reading.read(place).hosts()["n2"].address == "192.0.2.32"


def test_a_file_is_an_inventory_too_and_a_directory_beside_is_proposed(
    place: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    assert places.find(str(place / "hosts.yml")) == place / "hosts.yml"
    monkeypatch.chdir(place)
    assert places.find("hosts.yml") == place / "hosts.yml"
    monkeypatch.chdir(place.parent)
    with pytest.raises(InputError) as caught:
        places.find(place.name)
    assert caught.value.hint == naming(f"--cluster ./{place.name}")


def test_templates_and_other_files_are_no_inventory(place: Path) -> None:
    (place / "hosts.yml").rename(place / "hosts.yml.j2")
    with pytest.raises(InputError, match="no inventory for cluster"):
        places.find(str(place))


def test_two_inventories_in_a_directory_are_refused_unless_one_is_hosts_yml(place: Path) -> None:
    shutil.copy2(place / "hosts.yml", place / "hosts.ini")
    assert inventory_of(place) == place / "hosts.yml"
    (place / "hosts.yml").rename(place / "hosts.yaml")
    with pytest.raises(InputError, match=r"hosts\.yaml .*hosts\.ini") as caught:
        inventory_of(place)
    assert caught.value.hint == f"name one: --cluster {place}/hosts.yaml"


def test_an_inventory_is_found_by_path_by_variable_and_by_place(place: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    assert places.find(str(place)) == place
    named = place / "prod"
    named.mkdir()
    shutil.copy2(place / "hosts.yml", named)
    monkeypatch.setenv("SCALER_INVENTORIES", str(place))
    assert places.find("prod") == named
    assert places.find("elsewhere", [place]) == place


def test_a_missing_inventory_is_refused_with_the_searched_paths(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("SCALER_INVENTORIES", "/somewhere")
    with pytest.raises(InputError, match=r"/somewhere/prod/hosts\.yml, inventories/prod/hosts\.yml"):
        places.find("prod")


def test_broken_yaml_is_reported_with_its_line(tmp_path: Path) -> None:
    (tmp_path / "hosts.yml").write_text("all:\n  children:\n\tmasters:\n")
    assert "hosts.yml:3" in refused(tmp_path)


def test_groups_in_a_circle_are_refused_with_their_names(place: Path) -> None:
    circle = "    spare: {children: {more: {}}}\n    more: {children: {spare: {}}}\n"
    change(place, "    standby:\n", f"{circle}    standby:\n")
    message = refused(place)
    assert message == naming(f"{place}/hosts.yml:14", "spare → more → spare")


def as_ini(place: Path, more: str, encoding: str = "utf-8") -> Path:
    (place / "hosts.yml").unlink()
    (place / "hosts.ini").write_bytes(f"[masters]\r\nm1 ansible_host=192.0.2.11\r\n{more}".encode(encoding))
    return place


@pytest.mark.parametrize(
    ("lines", "message"),
    [
        (
            "w2 ansible_host=192.0.2.22\nw2 ansible_host=192.0.2.99",
            "5: w2 is defined twice, with a different ansible_host",
        ),
        ("m1 ansible_host=192.0.2.99\n\n", "4: m1 is defined twice, with a different ansible_host"),
        ("w2:22\n[etcd]\nw2:2222", "6: w2 is defined twice, with a different ansible_port"),
        (
            "[all:vars]\nansible_user=a\nansible_user = b",
            "6: group all is defined twice, with a different ansible_user",
        ),
    ],
)
def test_two_values_in_an_ini_file_are_refused(place: Path, lines: str, message: str) -> None:
    assert f"hosts.ini:{message} at {place}/hosts.ini:" in refused(as_ini(place, f"[workers]\n{lines}"))


def test_two_addresses_in_different_groups_or_files_are_refused(place: Path) -> None:
    (place / "hosts.yml").rename(place / "10.yml")
    (place / "20.ini").write_text("[rack]\nw1 ansible_host=192.0.2.99\n")
    assert refused(place) == naming("20.ini:2", "w1", "ansible_host", f"{place}/10.yml:12")
    change(place, "        m1:\n", "        m1: {ansible_host: 192.0.2.12}\n", "10.yml")
    assert refused(place) == naming("10.yml:9", "m1", "twice")


@reads
def test_a_host_may_repeat_its_values_and_override_those_of_its_range(place: Path) -> None:
    lines = "[etcd]\nm1 ansible_host=192.0.2.11\n[workers]\n192.0.2.[21:22] ansible_user=a\n192.0.2.22 ansible_user=b\n"
    assert [host.connection.user for host in reading.read(as_ini(place, lines)).workers] == ["a", "b"]


@reads
def test_an_ini_file_with_a_byte_order_mark_is_read_and_keeps_it(place: Path) -> None:
    cluster = reading.read(as_ini(place, "[standby]\r\n192.0.2.21 cni_reflector=true\r\n", "utf-8-sig"))
    assert (cluster.name, cluster.standby[0].variables) == ("prod", {"cni_reflector": True})
    writing.move(cluster, cluster.standby, "workers")
    assert (place / "hosts.ini").read_text().startswith("\ufeff[masters]")
    assert groups(reading.read(place))["workers"] == ["192.0.2.21"]


@reads
def test_a_number_for_a_roles_text_needs_quotes(place: Path) -> None:
    change(place, "ansible_port: 2222", "keepalived_interface: 0")
    assert refused(place) == naming("host n1: keepalived_interface:", "quotes")


@reads
@pytest.mark.parametrize("ini", [False, True])
def test_users_and_the_node_ip_of_new_hosts_survive_writing(place: Path, *, ini: bool) -> None:
    cluster = reading.read(as_ini(place, "") if ini else place)
    users = ["CORP\\jane", "jane@corp.example", "12345", "1.10", "True"]
    new = [
        Host(name=f"x{n}", connection=Connection(address=f"192.0.2.10{n}", user=user), node_ip=f"192.0.2.20{n}")
        for n, user in enumerate(users)
    ]
    writing.move(cluster, new, "workers")
    again = reading.read(place).workers[-len(new) :]
    assert [(host.connection, host.node_ip) for host in again] == [(host.connection, host.node_ip) for host in new]


@reads
def test_variables_in_the_working_directory_count_unless_they_are_another_clusters(
    place: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    here = place / "staging"
    (here / "group_vars").mkdir(parents=True)
    (here / "group_vars" / "all.yml").write_text("cluster_name: staging\n")
    monkeypatch.chdir(here)
    assert reading.read(place).name == "staging"
    (here / "hosts.yml").write_text(HOSTS)
    assert reading.read(place).name == "prod"
