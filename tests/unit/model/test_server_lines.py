"""Server lines are found and changed in files as people write them."""

from __future__ import annotations

import random

import pytest

from scaler.model.balancer_config import parse
from scaler.model.server_lines import ServerLine, with_lines

HOSTS = ("10.0.0.1", "10.0.0.11", "W1.example.net", "[fd00::1]", "down", "cafe")


def servers(text: str) -> list[ServerLine]:
    return [line for section in parse(text) if section.name for line in section.servers]


def configuration(draw: random.Random, *, is_nginx: bool) -> tuple[str, list[tuple[str, str, bool]]]:
    """Return a file, and the section and host of each server, with whether it is disabled."""
    lines, expected = [], []
    for name in draw.sample(["ingress", "server", "a.b-c"], 2):
        lines += draw.choice([[f"upstream {name} {{"], [f"upstream {name}", "{"]]) if is_nginx else [f"listen {name} #"]
        for number, host in enumerate(draw.sample(HOSTS, draw.randint(1, 4))):
            gap = draw.choice([" ", "\t", "   "])
            is_disabled = draw.random() < 0.3
            address = draw.choice(["{}:80", '"{}:80"', "{}"]).format(host)
            options = draw.sample(["backup", "max_fails=2" if is_nginx else "check"], draw.randint(0, 2))
            options += ["down" if is_nginx else "disabled"] * is_disabled
            words = ["server", address] if is_nginx else ["server", f"s{number}", address]
            end = draw.choice([";", " ;"]) * is_nginx + draw.choice(["", " ", " # down disabled; } \xc3\x85"])
            lines += [gap + gap.join([*words, *options]) + end, draw.choice(["", "# server x 10.9.9.9:80;"])]
            expected.append((name, host.strip("[]"), is_disabled))
        lines += ["}", "server { listen 80; }"] if is_nginx else ["peers all", " server lb 10.0.0.1:1024"]
    return draw.choice(["", "\xef\xbb\xbf"]) + draw.choice(["\n", "\r\n"]).join(lines), expected


@pytest.mark.parametrize("is_nginx", [False, True])
def test_each_edit_can_be_undone_to_the_byte(*, is_nginx: bool) -> None:
    for seed in range(300):
        draw = random.Random(seed)  # noqa: S311 - seeded
        text, expected = configuration(draw, is_nginx=is_nginx)
        found = servers(text)
        assert [(line.section, line.host, line.is_disabled) for line in found] == expected, seed

        disabled = with_lines(text, {line.at: line.disabled().disabled() for line in found})
        again = servers(disabled)
        assert [line.is_disabled for line in again] == [True] * len(found), seed
        assert with_lines(disabled, {line.at: line.enabled() for line in again}) == text, seed

        original = draw.choice(again)
        grown = with_lines(text, {}, [original.copy_for("w9", "10.0.0.9", "w1", [])])
        (new,) = [line for line in servers(grown) if line.host == "10.0.0.9"]
        assert (new.section, new.parts["port"]) == (original.section, original.parts["port"]), seed
        assert (new.is_disabled, new.is_marked) == (False, False), seed
        assert with_lines(grown, {new.at: None}) == text, seed

        damaged = "".join(char for char in text if draw.random() < 0.9)
        assert all(line.host for line in servers(damaged)), seed


@pytest.mark.parametrize(
    ("old", "new"),
    [
        ("w1-tls 10.0.0.1:443 track http/w1 id 7", "w9-tls 10.0.0.9:443 track http/w9"),
        ("s1 10.0.0.1:80 cookie A addr 10.0.0.1 track http/s1", "w9 10.0.0.9:80 cookie w9 addr 10.0.0.9 track http/w9"),
        ("taken-w1 fd00::1:80 # rack 2", "taken-w9-2 10.0.0.9:80"),
    ],
)
def test_a_copy_has_nothing_that_identifies_the_original(old: str, new: str) -> None:
    (line,) = servers(f"backend b\nserver {old}")
    assert line.copy_for("w9", "10.0.0.9", "w1", ["taken-w9"]).text == f"server {new}"


def test_a8_a_copy_has_no_guid() -> None:
    (line,) = servers("backend b\nserver w1 10.0.0.1:80 guid ingress:w1 check")
    assert line.copy_for("w9", "10.0.0.9", "w1", []).text == "server w9 10.0.0.9:80 check"


def test_servers_that_share_a_line_are_found_but_cannot_be_edited() -> None:
    found = servers("upstream u { server a:80; server b:80; server unix:/s; }")
    assert [(line.host, line.has_own_line) for line in found] == [("a", False), ("b", False)]


def test_a_semicolon_in_an_option_of_haproxy_hides_no_server() -> None:
    (line,) = servers('backend b\n server a 10.0.0.1:80 agent-send "a; b" cookie a;b')
    assert (line.host, line.has_own_line) == ("10.0.0.1", True)
