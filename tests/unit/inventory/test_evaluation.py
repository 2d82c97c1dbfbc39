"""Ansible evaluates the variables that scaler uses, and no others."""

from __future__ import annotations

import base64
import json
from typing import TYPE_CHECKING, Any

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from scaler.clients.ansible_reader import client
from scaler.errors import InputError
from scaler.inventory import cloud_inventory, reading
from scaler.inventory.editing.ini_file import IniFile
from scaler.inventory.editing.literals import as_text
from scaler.model.redaction.known import SECRETS
from tests.messages import naming
from tests.terminal import at_terminal
from tests.unit.inventory.files import VARIABLES, write
from tests.vault import encrypt, give_password, inline

if TYPE_CHECKING:
    from pathlib import Path

    from scaler.model.inventory import Cluster

HOSTS = """\
masters: {hosts: {m1: {ansible_host: 192.0.2.1}}}
workers: {hosts: {w1: {ansible_host: 192.0.2.2}}}
standby: {hosts: {n1: {ansible_host: 192.0.2.3}}}
web: {hosts: {www: }}
"""
MANAGED = "kind: eks\ncluster_name: prod\nregion: eu-central-1\ncluster_id: prod\n"
HOOK = "hooks: [{name: notify, at: [after-remove], command: [/bin/true, %s]}]"
SECRET = "Zq1hunter22"


def written(directory: Path, variables: str = "", **more: str) -> Path:
    files = {"hosts.yml": HOSTS, "group_vars/all/a.yml": VARIABLES, "group_vars/all/b.yml": variables}
    write(directory, files | more)
    return directory


def read(directory: Path, variables: str = "", **more: str) -> Cluster:
    return reading.read(written(directory, variables, **more))


def refusal(directory: Path, variables: str = "", **more: str) -> str:
    with pytest.raises(InputError) as refused:
        read(directory, variables, **more)
    return refused.value.with_hint


def test_u3_r10_references_and_lookups_have_their_values(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("PODS", "70")
    cluster = read(
        tmp_path,
        """
site: berlin
x_password: p4ss
containerd_proxy: "http://ops:{{ x_password }}@127.0.0.1:3128"
kubelet_environment: ["SITE={{ site }}-{{ inventory_hostname }}", "{{ omit }}"]
kubelet_max_pods: "{{ lookup('env', 'PODS') }}"
kubelet_extra_args: {first-master: "{{ hostvars[groups.masters[0]].ansible_host }}"}
pki_dir: "{{ inventory_dir }}/ca"
""",
    )
    assert cluster.settings.containerd_proxy == "http://ops:p4ss@127.0.0.1:3128"
    assert cluster.settings.pki_dir == tmp_path / "ca"
    assert cluster.masters[0].variables["kubelet_environment"] == ["SITE=berlin-m1"]
    assert cluster.workers[0].variables == {
        "kubelet_environment": ["SITE=berlin-w1"],
        "kubelet_extra_args": {"first-master": "192.0.2.1"},
        "kubelet_max_pods": 70,
    }


def test_what_scaler_does_not_use_is_never_evaluated(tmp_path: Path) -> None:
    touch = f"\"{{{{ lookup('pipe', 'touch {tmp_path}/canary') }}}}\""
    variables = f"x_own: {touch}\npower_password: {touch}\nansible_user: {touch}\nansible_ssh_user: ops"
    other_vault = encrypt("ansible_user: admin")
    assert read(tmp_path, variables, **{"host_vars/www.yml": other_vault}).workers[0].connection.user == "ops"
    assert not (tmp_path / "canary").exists()


@pytest.mark.parametrize(
    ("variables", "words"),
    [
        ("kubelet_config: {a: {b: '{{ absent }}'}}", ("b.yml:1", "kubelet_config.a.b", "'absent' is undefined", "w1")),
        ("\ncontainerd_proxy: '{{ x_pw | }}'", ("b.yml:2", "containerd_proxy cannot be evaluated")),
        ("ansible_user: '{{ ansible_user }}'", ("b.yml:1", "ansible_user cannot be evaluated")),
        ("vip: \"{{ lookup('file', 'absent') }}\"", ("b.yml:1", "vip cannot be evaluated")),
        ("vip: {{ x_vip }}", ("b.yml:1", "vip", "put the value in quotes")),
        ("pause_image: \"{{ 'a' * 2000000 }}\"", ("b.yml:1", "pause_image has more than")),
    ],
)
def test_what_cannot_be_evaluated_is_refused_once_with_its_name_and_file(
    tmp_path: Path, variables: str, words: tuple[str, ...]
) -> None:
    message = refusal(tmp_path, variables)
    assert message == naming(*words)
    assert message.count("b.yml") == 1


def test_a_variable_may_fail_for_hosts_that_do_not_use_it(tmp_path: Path) -> None:
    variables = "kube_apiserver_extra_args: {a: '{{ x_issuer }}'}\nnode_ip: '{{ ansible_default_ipv4.address }}'"
    cluster = read(tmp_path, variables, **{"group_vars/masters.yml": "x_issuer: b"})
    assert cluster.masters[0].variables == {"kube_apiserver_extra_args": {"a": "b"}}
    assert cluster.workers[0].unresolved == naming("node_ip", "facts")


def test_a_program_that_hangs_is_ended(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(client, "MAX_SECONDS", 1)
    assert refusal(tmp_path, "vip: \"{{ lookup('pipe', 'sleep 600') }}\"") == naming("hosts.yml", "1 seconds")


def test_an_unknown_variable_is_a_typo_unless_another_refers_to_it(tmp_path: Path) -> None:
    assert refusal(tmp_path, "podcidr: 10.1.0.0/16") == naming("podcidr", "did you mean pod_cidr?")
    assert read(tmp_path, "podcidr: 10.1.0.0/16\npod_cidr: '{{ podcidr }}'").settings.pod_cidr == "10.1.0.0/16"


def test_u6_a_password_refers_to_the_vault(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    give_password(tmp_path, monkeypatch)
    vault = {"group_vars/all/vault.yml": encrypt(f"vault_become_password: {SECRET}\nvault_unused: other")}
    cluster = read(tmp_path, "ansible_become_password: '{{ vault_become_password }}'", **vault)
    password = cluster.workers[0].connection.sudo_password
    assert password
    assert password.get_secret_value() == SECRET


@pytest.mark.parametrize("source", ["file", "inline", "host", "lookup", "vars", "magic"])
@pytest.mark.parametrize("template", ["A={{ %s }}!", "A={{ %s | b64encode }}", "{{ ['A', %s] | join('=') }}"])
def test_a_value_from_vault_stays_secret_through_references(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, source: str, template: str
) -> None:
    give_password(tmp_path, monkeypatch)
    expression, files = {
        "file": ("x_step", {"group_vars/all/c.yml": encrypt(f"vault_a: {SECRET}")}),
        "inline": ("x_step", {"group_vars/all/c.yml": f"vault_a: {inline(SECRET)}"}),
        "host": ("hostvars.www.vault_a", {"host_vars/www.yml": encrypt(f"vault_a: {SECRET}")}),
        "vars": ("lookup('vars', 'vault_' ~ 'a')", {"group_vars/all/c.yml": encrypt(f"vault_a: {SECRET}")}),
        "magic": ("vars['vault_' ~ 'a']", {"group_vars/all/c.yml": f"vault_a: {inline(SECRET)}"}),
        "lookup": ("lookup('file', inventory_dir ~ '/files/a')", {"files/a": encrypt(SECRET)}),
    }[source]
    variables = {"x_step": "{{ vault_a }}", "kubelet_extra_args": {"a": template % expression, "b": "{{ 'plain' }}"}}
    values = read(tmp_path, json.dumps(variables), **files).workers[0].variables
    assert SECRET in str(values) or base64.b64encode(SECRET.encode()).decode() in str(values)
    assert SECRETS.hide_variables(values) == {"kubelet_extra_args": {"a": "***", "b": "plain"}}


@pytest.mark.parametrize("name", ["cgroup_driver", "ansible_port", "kubernetes_version", "pool", "node_taints"])
@pytest.mark.parametrize("template", ["vault_a", "vault_a ~ ' ' * 400 ~ vault_a", "{}[vault_a | lower]", "[vault_a]"])
def test_a_wrong_reference_to_a_secret_does_not_show_it(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, name: str, template: str
) -> None:
    give_password(tmp_path, monkeypatch)
    message = refusal(tmp_path, f'vault_a: {inline(SECRET)}\n{name}: "{{{{ {template} }}}}"')
    assert name in message
    assert SECRET.lower() not in message.lower()


def test_an_error_does_not_quote_a_secret(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    give_password(tmp_path, monkeypatch)
    message = refusal(tmp_path, f"vault_a: {inline(SECRET)}\nvip: \"{{{{ lookup('pipe', 'false ' ~ vault_a) }}}}\"")
    assert message == naming("b.yml:2", "vip cannot be evaluated")
    assert SECRET not in message


def test_a_password_with_braces_in_the_vault_is_not_quoted(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    give_password(tmp_path, monkeypatch)
    vault = {"group_vars/all/vault.yml": encrypt(f"vault_a: 'a{{{{{SECRET}}}}}'")}
    message = refusal(tmp_path, "ansible_password: '{{ vault_a }}'", **vault)
    assert message == naming("ansible_password cannot be evaluated", "!unsafe")
    assert SECRET not in message


def test_no_decrypted_value_is_left_on_the_disk(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    give_password(tmp_path, monkeypatch)
    for name in ("HOME", "TMPDIR", "SCALER_CACHE_DIR", "SCALER_STATE_DIR"):
        monkeypatch.setenv(name, str(tmp_path))
    variables = "ansible_password: \"{{ lookup('template', inventory_dir ~ '/a.j2') }}{{ vault_a }}\""
    read(tmp_path, variables, **{"a.j2": encrypt(SECRET), "group_vars/all/c.yml": encrypt(f"vault_a: {SECRET}")})
    assert not [path for path in tmp_path.rglob("*") if path.is_file() and SECRET.encode() in path.read_bytes()]


def test_a_missing_vault_password_is_prompted_for_on_a_terminal(tmp_path: Path) -> None:
    written(tmp_path, encrypt("cluster_domain: from.vault"))
    argv = ["inventory", "show", "--cluster", str(tmp_path)]
    code, shown = at_terminal(argv, {"Vault password: ": "key"}, cwd=tmp_path)
    assert (code, shown.count("Vault password"), "from.vault" in shown) == (0, 1, True)
    code, shown = at_terminal(argv, {"Vault password: ": "wrong"}, cwd=tmp_path)
    assert (code, shown.count("Vault password:"), shown) == (3, 3, naming("b.yml is encrypted"))


@pytest.mark.parametrize("is_in_project", [True, False], ids=["shell", "job"])
def test_u7_the_login_comes_from_ansible_cfg(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, *, is_in_project: bool
) -> None:
    configuration = """\
[defaults]
remote_user = ops
remote_port = 2222
private_key_file = keys/ops
vault_password_file = key
interpreter_python = auto_silent
[ssh_connection]
ssh_args = -o ControlMaster=auto -o HostKeyAlgorithms=+ssh-rsa -o ProxyJump=guard@192.0.2.9
"""
    write(tmp_path, {"ansible.cfg": configuration, "key": "key", "group_vars/workers.yml": "ansible_port: 22"})
    monkeypatch.chdir(tmp_path if is_in_project else "/")
    cluster = read(tmp_path / "inventory/prod", **{"host_vars/w1.yml": encrypt("ansible_ssh_user: admin")})
    master, worker = cluster.masters[0].connection, cluster.workers[0].connection
    assert (master.user, master.port, master.key, master.jump) == ("ops", 2222, tmp_path / "keys/ops", "192.0.2.9:22")
    assert (worker.user, worker.port) == ("admin", 22)


@pytest.mark.parametrize(
    ("written_as", "text"),
    [
        ("!unsafe '{{ a }}'", "{{ a }}"),
        ("'--format={{json .State}}'", "--format={{json .State}}"),
        ("'a{{b'", "a{{b"),
        ("'${#list}'", "${#list}"),
        ("\"{{ '{{' }} a }}\"", "{{ a }}"),
    ],
)
def test_text_stays_text(tmp_path: Path, written_as: str, text: str) -> None:
    assert read(tmp_path, HOOK % written_as).settings.hooks[0].command[1] == text


def test_what_adopt_has_quoted_from_hosts_is_not_evaluated(tmp_path: Path) -> None:
    cluster = read(tmp_path, "refused_commands: {add-master: 'a unit has {{ 1 + 1 }}'}")
    assert cluster.settings.refused_commands == {"add-master": "a unit has {{ 1 + 1 }}"}


TEXTS = st.lists(
    st.sampled_from([*"{}%#'\"\\ a1,=", "{{ 7 * 7 }}", "{% raw %}", "{% endraw %}"]), min_size=1, max_size=8
)


@settings(max_examples=15, deadline=None, derandomize=True)
@given(st.lists(TEXTS.map("".join), min_size=10, max_size=10))
def test_text_that_scaler_writes_is_read_as_it_was(tmp_path_factory: pytest.TempPathFactory, texts: list[str]) -> None:
    values: dict[str, Any] = {"kubelet_extra_args": {f"a{number}": text for number, text in enumerate(texts)}}
    line = IniFile("").entry("w1", as_text({"ansible_host": "192.0.2.2", **values})).lines[0]
    files = {"hosts": f"[masters]\n192.0.2.1\n[workers]\n{line}\n", "group_vars/all.yml": VARIABLES}
    files["group_vars/masters.yml"] = json.dumps(as_text(values))
    cluster = reading.read(write(tmp_path_factory.mktemp("texts"), files))
    assert cluster.workers[0].variables == cluster.masters[0].variables == values


def test_scaler_yml_refers_to_the_teams_variables(tmp_path: Path) -> None:
    own = f"{VARIABLES}bin_dir: '{{{{ bin_dir }}}}'\npause_image: '{{{{ mirror }}}}/pause:{{{{ cluster_name }}}}'"
    files = {
        "hosts.yml": HOSTS,
        "scaler.yml": own,
        "group_vars/all.yml": "bin_dir: /opt/bin\nmirror: localhost\ncni: x",
    }
    found = reading.inspect(write(tmp_path, files))
    assert found.cluster
    assert (found.cluster.settings.bin_dir, found.cluster.settings.pause_image) == ("/opt/bin", "localhost/pause:prod")
    assert naming("cni: ignored", "scaler.yml") in [each.message for each in found.warnings]


ADOPTED = f"{VARIABLES}inventory_file_name: hosts.yml\ninventory_ignored: [images]\n"


def test_u2_what_a_team_sets_after_adopt_takes_effect_or_is_refused(tmp_path: Path) -> None:
    files = {"hosts.yml": HOSTS, "scaler.yml": ADOPTED, "group_vars/workers.yml": "images: own\nkubelet_max_pods: 50"}
    assert reading.read(write(tmp_path, files)).workers[0].variables == {"kubelet_max_pods": 50}
    for line, words in {"containerd_proxy: http://127.0.0.1": "not for m1", "cluster_name: x": "also set in"}.items():
        with pytest.raises(InputError, match=rf"workers\.yml:1: .*{words}"):
            reading.read(write(tmp_path, files | {"group_vars/workers.yml": line}))


def test_a_renamed_group_or_host_is_named(tmp_path: Path) -> None:
    own = f"{ADOPTED}inventory_groups: {{workers: muscle}}\ninventory_hosts: {{old: {{node_name: w1}}}}\n"
    found = reading.inspect(write(tmp_path, {"hosts.yml": HOSTS, "scaler.yml": own}))
    assert [error.message for error in found.mistakes] == [naming("inventory_groups", "no group 'muscle'")]
    assert naming("inventory_hosts", "no host old") in [each.message for each in found.warnings]


def test_a_program_that_fails_is_named_with_its_output(tmp_path: Path) -> None:
    write(tmp_path, {"10-own.yml": HOSTS, "group_vars/all.yml": VARIABLES})
    write(tmp_path, {"20-cloud": "#!/bin/sh\necho token expired >&2; exit 1\n"}).chmod(0o755)
    with pytest.raises(InputError, match=r"20-cloud: .*token expired"):
        reading.read(tmp_path)


def test_a_managed_cluster_has_the_same_rules(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    give_password(tmp_path, monkeypatch)
    variables = f"{MANAGED}channel: ops\n" + HOOK % "'{{ channel }}', '{{ vault_token }}', !unsafe '{{ x }}'"
    write(tmp_path, {"group_vars/all/a.yml": variables, "group_vars/all/vault.yml": encrypt(f"vault_token: {SECRET}")})
    cluster = cloud_inventory.read(tmp_path)
    assert cluster
    assert cluster.settings.hooks[0].command[1:] == ("ops", SECRET, "{{ x }}")
    assert SECRETS.hide(SECRET) == "***"
    write(tmp_path, {"group_vars/all/a.yml": MANAGED + HOOK % "'{{ absent }}'"})
    with pytest.raises(InputError, match=r"a\.yml:5: hooks\.command cannot be evaluated"):
        cloud_inventory.read(tmp_path)
