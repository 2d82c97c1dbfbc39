from __future__ import annotations

import copy
import json

import pytest

from scaler.model.summaries import by_host, host_list, shown

NAMES = [f"w{number:03}" for number in range(1, 201)]


@pytest.mark.parametrize(
    ("names", "summary"),
    [
        (NAMES[:8], ", ".join(NAMES[:8])),
        (NAMES, "200 hosts w[001:200]"),
        (NAMES[::-1], "200 hosts w[001:200]"),
        ([*NAMES[:56], *NAMES[57:59], "db"], "59 hosts w[001:056], w058, w059, db"),
        ([f"n{number}.example" for number in range(8, 20)], "12 hosts n[8:19].example"),
        (["n", "n01", *(f"n{number}" for number in range(1, 10))], "11 hosts n, n[1:9], n01"),
        (NAMES[::2], "100 hosts w001, w003, w005, ..."),
    ],
)
def test_many_names_are_ranges_for_people_and_complete_for_programs(names: list[str], summary: str) -> None:
    text = "examining " + host_list(names) + "."
    assert shown(text) == shown(copy.deepcopy(text)) == f"examining {summary}."
    assert shown(text, verbose=True) == json.loads(json.dumps(text)) == f"examining {', '.join(names)}."


def test_similar_messages_are_folded_and_exceptions_keep_their_lines() -> None:
    messages = {
        name: f"{name} (10.0.0.{number}): pod verify-{name}: no answer after {number}.5 s\nlog line {number}"
        for number, name in enumerate(NAMES)
    }
    messages |= {"w007": "w007: port 10250 is taken", "w008": "w008: port 10256 is taken"}
    text = by_host(messages.items())
    assert text == "\n".join(messages.values())
    first, log, others, *exceptions, details = shown(text).splitlines()
    assert f"{first}\n{log}" == messages["w001"]
    assert others.endswith("197 hosts w[002:006], w[009:200]")
    assert exceptions == [messages["w007"], messages["w008"]]
    assert "--verbose" in details


def test_messages_that_name_each_other_host_are_folded() -> None:
    clones = [(name, f"{name}: its machine-id is also {other}'s") for name in NAMES[:20] for other in NAMES[:20]]
    assert len(shown(by_host(clones, "")).splitlines()) == 2


def test_messages_without_a_host_are_never_folded() -> None:
    general = [f"10.0.0.{number} is no backend" for number in range(5)]
    text = by_host([*(("", each) for each in general), *((n, f"the token of {n} was not deleted") for n in NAMES)])
    assert shown(text).splitlines()[:-2] == [*general, "the token of w001 was not deleted"]


def test_messages_of_a_few_hosts_are_not_folded() -> None:
    text = by_host((name, f"{name}: swap is on") for name in NAMES[:8])
    assert shown(text) == text
