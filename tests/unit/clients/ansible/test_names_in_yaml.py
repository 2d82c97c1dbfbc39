from __future__ import annotations

import pytest
import yaml

from scaler.clients.ansible.templates import render


@pytest.mark.parametrize("name", ["prod", "no", "2024", "1.30", "null"])
def test_a_name_stays_text(name: str) -> None:
    text = render("kubeconfig.j2", cluster_name=name, server="s", ca="c", user="u", token="t")
    assert yaml.safe_load(text)["clusters"][0]["name"] == name
