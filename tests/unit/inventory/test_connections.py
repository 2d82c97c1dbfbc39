"""What scaler makes of Ansible's variables for the connection to a host."""

from __future__ import annotations

import getpass
from importlib import import_module
from typing import Any

import pytest
import yaml

from scaler.errors import InputError
from scaler.inventory import connections
from scaler.inventory.connections import address, fields
from scaler.model.inventory import Connection, Host
from scaler.model.plans.plan import Plan

SECRET = "correct horse"


def connection(**variables: Any) -> Connection:
    where = "hosts.yml: host w1"
    return Connection.model_validate({**fields(where, variables), "address": address(where, "192.0.2.21", variables)})


def refused(**variables: Any) -> str:
    with pytest.raises(InputError) as caught:
        connection(**variables)
    return f"{caught.value.message} {caught.value.hint}"


def test_the_old_names_of_variables_count_too() -> None:
    parsed = connection(ansible_ssh_host="192.0.2.99", ansible_ssh_user="ops", ansible_ssh_port=2201)
    assert (parsed.address, parsed.user, parsed.port) == ("192.0.2.99", "ops", 2201)


@pytest.mark.parametrize(
    ("field", "kind", "plugin", "option"),
    [
        ("address", "connection", "ssh", "host"),
        ("user", "connection", "ssh", "remote_user"),
        ("port", "connection", "ssh", "port"),
        ("key", "connection", "ssh", "private_key_file"),
        ("password", "connection", "ssh", "password"),
        ("sudo_exe", "become", "sudo", "become_exe"),
        ("sudo_password", "become", "sudo", "become_pass"),
    ],
)
def test_synonyms_have_the_order_of_ansibles_plugin(field: str, kind: str, plugin: str, option: str) -> None:
    options = yaml.safe_load(import_module(f"ansible.plugins.{kind}.{plugin}").DOCUMENTATION)["options"]
    names = [each["name"] for each in options[option]["vars"] if each["name"].startswith("ansible_")]
    assert list(connections.VARIABLES[field]) == names


def test_the_more_specific_name_of_a_variable_counts() -> None:
    assert connection(ansible_user="ops", ansible_ssh_user="admin").user == "admin"


def test_a_host_without_an_address_is_at_its_name() -> None:
    assert connection().address == "192.0.2.21"


@pytest.mark.parametrize("python", ["auto", "auto_silent", "auto_legacy"])
def test_a_python_that_ansible_would_find_is_the_usual_one(python: str) -> None:
    assert connection(ansible_python_interpreter=python).python == "/usr/bin/python3"


@pytest.mark.parametrize(
    ("arguments", "jump", "user"),
    [
        ("-o ProxyJump=ops@192.0.2.1:2222", "192.0.2.1:2222", "ops"),
        ("-J bastion.example.com", "bastion.example.com:22", getpass.getuser()),
        ("-C -o 'ProxyJump ops@192.0.2.1' -o ControlMaster=auto -oStrictHostKeyChecking=no", "192.0.2.1:22", "ops"),
        ("-o ProxyCommand='ssh -W %h:%p -q ops@192.0.2.1'", "192.0.2.1:22", "ops"),
        (
            '-o ProxyCommand="ssh -F /dev/null -p 2222 -o LogLevel=error -W %h:%p ops@192.0.2.1"',
            "192.0.2.1:2222",
            "ops",
        ),
        ("-o ProxyJump=none", None, "root"),
        ("-o UserKnownHostsFile=known_hosts", None, "root"),
    ],
)
def test_a_jump_host_is_read_from_the_arguments_of_ssh(arguments: str, jump: str | None, user: str) -> None:
    parsed = connection(ansible_ssh_common_args=arguments)
    assert (parsed.jump, parsed.jump_user) == (jump, user)


def test_scalers_own_variable_for_the_jump_host_counts_first() -> None:
    parsed = connection(ssh_jump="192.0.2.2:22", ansible_ssh_common_args="-o ProxyJump=ops@192.0.2.1")
    assert (parsed.jump, parsed.jump_user) == ("192.0.2.2:22", "root")


@pytest.mark.parametrize(
    ("variables", "expected"),
    [
        (
            {"ansible_become_method": "su", "ansible_user": "ops"},
            "hosts.yml: host w1: ansible_become_method: su is not supported scaler becomes",
        ),
        ({"ansible_become_user": "admin"}, "ansible_become_user: admin is not supported"),
        ({"ansible_connection": "local"}, "ansible_connection: local is not supported"),
        ({"ansible_ssh_private_key_passphrase": SECRET}, "ansible_ssh_private_key_passphrase is not supported"),
        ({"ansible_ssh_common_args": "-o ProxyJump=a,-b"}, "is not an IP address or a DNS name"),
        ({"ansible_ssh_extra_args": "-i ~/.ssh/prod"}, "option -i is not supported set ansible_ssh_private_key_file"),
        ({"ansible_ssh_args": "-o User=ops"}, "option user is not supported set ansible_user"),
        ({"ansible_ssh_common_args": "-o 'ProxyJump"}, "are not arguments of ssh"),
    ],
)
def test_what_scaler_cannot_honour_is_refused_by_name(variables: dict[str, Any], expected: str) -> None:
    message = refused(**variables)
    assert expected in message
    assert SECRET not in message


@pytest.mark.parametrize("value", ["sudo", "ansible.builtin.sudo", "", None])
def test_a_variable_that_matches_scalers_behaviour_is_accepted(value: str | None) -> None:
    assert connection(ansible_become_method=value, ansible_connection="ssh", ansible_become_user="root")


@pytest.mark.parametrize("variable", ["ansible_password", "ansible_ssh_pass", "ansible_ssh_password"])
def test_a_password_is_read_also_if_yaml_takes_it_for_a_number(variable: str) -> None:
    password = connection(**{variable: 12345}).password
    assert password
    assert password.get_secret_value() == "12345"


def test_a_password_is_in_no_plan_journal_or_message() -> None:
    parsed = connection(ansible_user="ops", ansible_password=SECRET, ansible_become_pass=SECRET)
    assert parsed.sudo_password
    host = Host(name="w1", connection=parsed)
    plan = Plan(change="add-node", cluster="prod", hosts=(host,), steps=())
    for text in (repr(plan), str(parsed), plan.model_dump_json(), str(plan.model_dump()), host.model_dump_json()):
        assert SECRET not in text
