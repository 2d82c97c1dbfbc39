"""The defaults of a role complete the given variables."""

from __future__ import annotations

from scaler.clients.ansible.role_variables import RoleVariables, role_defaults


def test_a_default_inside_a_list_is_evaluated() -> None:
    variables = RoleVariables(role_defaults("kube_apiserver"), {"node_ip": "10.0.0.1"})
    assert "https://10.0.0.1:2379" in variables.render("kube-apiserver/kube-apiserver.env.j2")


def test_a_given_value_replaces_the_default_and_is_not_evaluated() -> None:
    variables = RoleVariables(role_defaults("etcd"), {"node_ip": "10.0.0.1", "etcd_initial_cluster": "{{ node_ip }}"})
    assert variables["etcd_initial_cluster"] == "{{ node_ip }}"
