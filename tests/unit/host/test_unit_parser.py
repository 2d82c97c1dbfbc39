"""Write random units in the spellings that systemd accepts, and read them again."""

from __future__ import annotations

import random
import shlex

import pytest

from scaler.host.unit_files import Excerpt, parse_environment_file, parse_unit, parse_unit_files, split_words

ROUNDS = 200
# The last two are spaces or line ends for Python, and parts of Chinese characters in UTF-8.
LETTERS = "ab/=-#;[ \t\"'\\\x85\xa0"
SEPARATORS = [" ", "\t ", " \\\n", "\\\n  ", " \\\n# ExecStart=no \\\n ; it's a comment\n", " \\\n \\\n"]


@pytest.fixture
def dice() -> random.Random:
    return random.Random(1)  # noqa: S311


def some_text(dice: random.Random, letters: str = LETTERS) -> str:
    return "".join(dice.choices(letters, k=dice.randrange(10)))


def in_quotes(dice: random.Random, text: str) -> str:
    if "'" not in text and "\\" not in text and dice.random() < 0.5:
        return f"'{text}'"
    return '"' + text.replace("\\", "\\\\").replace('"', '\\"') + '"'


@pytest.mark.parametrize("newline", ["\n", "\r\n"])
def test_arguments_and_their_lines_survive_quotes_continuations_and_comments(dice: random.Random, newline: str) -> None:
    for _ in range(ROUNDS):
        text = "[Service]\n" + dice.choice(["ExecStart=", " ExecStart = -"]) + "/bin/x"
        expected = [Excerpt("/bin/x", "/u", 2)]
        for _ in range(dice.randrange(6)):
            argument = some_text(dice)
            text += dice.choice(SEPARATORS)
            expected.append(Excerpt(argument, "/u", text.count("\n") + 1))
            text += in_quotes(dice, argument)
        text += dice.choice(["", " \\", "\nUser=a\n", " \\\n\nUser=a"])
        unit = parse_unit_files([("/u", text.replace("\n", newline))])
        assert unit.section("Service").command({}) == expected, text


def test_an_empty_value_resets_its_key_across_drop_ins_but_no_dependency(dice: random.Random) -> None:
    for _ in range(ROUNDS):
        expected: dict[str, list[str]] = {"ExecStart": [], "ExecStartPre": [], "Requires": []}
        texts = [""]
        for number in range(12):
            key = dice.choice(list(expected))
            value = dice.choice(["", f"/{number}", f"a {number}"])
            texts[-1] += f"#{key}=\n{key}={value}"
            if dice.random() < 0.3:
                # A file's last line does not continue in the next file.
                texts[-1] += dice.choice(["", "\n", "\\"])
                texts.append("")
            else:
                texts[-1] += "\n"
            if value:
                expected[key].append(value)
            elif key != "Requires":
                expected[key] = []
        unit = parse_unit(*texts)
        assert {key: unit.values(key) for key in expected} == expected, texts


@pytest.mark.parametrize("newline", ["\n", "\r\n"])
def test_an_environment_file_keeps_values_of_several_lines(dice: random.Random, newline: str) -> None:
    for _ in range(ROUNDS):
        text = ""
        expected = {}
        for name in dice.choices("ABC", k=4):
            value = dice.choice(["", "x\nD="]) + some_text(dice)
            text += dice.choice(["", "\n", "# A='\n", "  "])
            expected[name] = Excerpt(value, "/e", text.count("\n") + 1)
            text += f"{name}={in_quotes(dice, value)}\n"
        assert parse_environment_file(text.replace("\n", newline), "/e") == expected, text


def test_words_are_split_as_shlex_does(dice: random.Random) -> None:
    for _ in range(10 * ROUNDS):
        text = some_text(dice)
        words = split_words(text)
        try:
            expected = shlex.split(text)
        except ValueError:
            continue
        assert words == expected, text


def test_a_damaged_unit_raises_no_error(dice: random.Random) -> None:
    for _ in range(ROUNDS):
        damage = some_text(dice, LETTERS + "\n\r\f\0${}")
        unit = parse_unit(f"{damage}\nEnvironment={damage}\nExecStart={damage}", "EnvironmentFile=/e\nUser=a")
        unit.command(unit.environment({"/e": f"a={damage}"}.get))
        assert unit.value("User") == "a"


def test_a_quoted_variable_continues_on_the_next_line() -> None:
    unit = parse_unit('Environment="ARGS=--a=1 \\\n  --b=2"\nEnvironmentFile=-/e\nExecStart=/x $ARGS ${URLS}')
    words = unit.command(unit.environment({"/e": "URLS=a,\\\nb\n"}.get))
    assert [word.text for word in words] == ["/x", "--a=1", "--b=2", "a,b"]


def test_an_escaped_backslash_continues_no_line() -> None:
    assert parse_unit("Description=a\\\\\nUser=b").value("User") == "b"
