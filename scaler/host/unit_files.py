"""Parse systemd's units and environment files. This is scaler's only parser of them; it does no I/O.

Two things differ from systemd: a backslash in a word escapes as in a shell, and specifiers like %H are not resolved.
"""

import re
from typing import Callable, Dict, Iterable, Iterator, List, Mapping, Match, NamedTuple, Optional, Sequence, Tuple

# Only ASCII: some callers decode files as Latin-1, in which bytes of UTF-8 look like other kinds of spaces.
_SPACES = " \t\r"
_FLAGS = re.ASCII | re.DOTALL
_QUOTED = r""""(?:[^"\\]|\\.)*"|'[^']*'"""
_WORD = re.compile(r"(?:%s|\\.|\S)+" % _QUOTED, _FLAGS)
_QUOTING = re.compile(r"""%s|\\.|["']""" % _QUOTED, _FLAGS)
# In an environment file, quotes count only at the start of a value. A value may have several lines.
_FILE_VARIABLE = re.compile(
    r"^[ \t]*(?:export[ \t]+)?(?P<name>\w+)[ \t]*=[ \t]*"
    r"(?P<quoted>(?:(?:%s)[ \t]*)*)(?P<plain>(?:\\.|[^\n])*)" % _QUOTED,
    _FLAGS | re.MULTILINE,
)
_BARE_VARIABLE = re.compile(r"\$(\w+)")
_BRACED_VARIABLE = re.compile(r"(?<!\$)\$\{(\w+)\}")
_COMMAND_PREFIXES = "@-:+!"
_SHELLS = ("sh", "ash", "bash", "dash", "ksh", "zsh")
# An empty value does not reset these lists.
_DEPENDENCIES = ("Requires", "Requisite", "Wants", "BindsTo", "PartOf", "Conflicts", "Before", "After")


class Excerpt(NamedTuple):
    """A word, a value or a line, with the file and the line in which it begins."""

    text: str
    path: str
    line: int


class Directive(NamedTuple):
    """KEY=VALUE in a unit. ``parts`` has the value line by line, with a space for each continuing backslash."""

    section: str
    key: str
    parts: List[Excerpt]

    @property
    def value(self) -> str:
        """The value in one line, with its quotes."""
        return "".join(part.text for part in self.parts).strip(_SPACES)

    def words(self) -> List[Excerpt]:
        """Return the words of the value without their quotes, which may span lines."""
        text = ""
        part_by_offset: List[Excerpt] = []
        for part in self.parts:
            text += part.text
            part_by_offset += [part] * len(part.text)
        words = []
        for match in _WORD.finditer(text):
            part = part_by_offset[match.start()]
            words.append(Excerpt(_unquote(match.group()), part.path, part.line))
        return words


class ParsedUnit:
    """The directives of a unit and its drop-ins, in order. A key counts in any section, unless one is selected."""

    def __init__(self, directives: Iterable[Directive]) -> None:
        self.directives = list(directives)

    def section(self, name: str) -> "ParsedUnit":
        """Return only the directives of one section, like "Service"."""
        return ParsedUnit(directive for directive in self.directives if directive.section == name)

    def values(self, *keys: str) -> List[str]:
        """Return the values of directives that may be repeated, like ExecStartPre."""
        return [directive.value for directive in self._in_effect(keys)]

    def value(self, key: str) -> str:
        """Return the value of a directive of which the last one counts, like User; empty if it is not set."""
        values = self.values(key)
        return values[-1] if values else ""

    def words(self, *keys: str) -> List[str]:
        """Return the words of directives that are lists, like Requires."""
        return split_words(" ".join(self.values(*keys)))

    def working_directory(self) -> str:
        """Return the directory in which the service starts."""
        return self.value("WorkingDirectory").lstrip("-") or "/"

    def environment_files(self) -> List[str]:
        """Return the paths of the environment files, also of optional ones; systemd ignores a relative path."""
        paths = [_unquote(value).lstrip("-") for value in self.values("EnvironmentFile")]
        return [path for path in paths if path.startswith("/")]

    def variables(self, key: str) -> Dict[str, Excerpt]:
        """Return the variables that Environment or DefaultEnvironment sets."""
        variables = {}
        for directive in self._in_effect([key]):
            for word in directive.words():
                name, equals, value = word.text.partition("=")
                if equals:
                    variables[name] = word._replace(text=value)
        return variables

    def environment(self, read_file: Callable[[str], Optional[str]]) -> Dict[str, Excerpt]:
        """Return the service's variables. Environment files take precedence, wherever the unit names them."""
        variables = self.variables("Environment")
        for path in self.environment_files():
            variables.update(parse_environment_file(read_file(path) or "", path))
        return variables

    def command(self, variables: Mapping[str, Excerpt]) -> List[Excerpt]:
        """Return the last ExecStart as the program gets it: with ``variables`` expanded, and without prefixes."""
        commands = self._in_effect(["ExecStart"])
        words = commands[-1].words() if commands else []
        if not words:
            return []
        words[0] = words[0]._replace(text=words[0].text.lstrip(_COMMAND_PREFIXES))
        expanded = []
        for word in words:
            expanded += _expand_word(word, variables)
        return expanded

    def _in_effect(self, keys: Sequence[str]) -> List[Directive]:
        """Return the directives with one of ``keys`` that no later empty value has reset."""
        kept = []
        for directive in self.directives:
            if directive.key not in keys:
                continue
            if directive.value:
                kept.append(directive)
            elif directive.key not in _DEPENDENCIES:
                kept = [earlier for earlier in kept if earlier.key != directive.key]
        return kept


def parse_unit(*texts: str) -> ParsedUnit:
    """Parse the text of a unit, followed by the texts of its drop-ins."""
    return parse_unit_files(("", text) for text in texts)


def parse_unit_files(files: Iterable[Tuple[str, str]]) -> ParsedUnit:
    """Parse a unit and its drop-ins, each given as path and text."""
    directives: List[Directive] = []
    for path, text in files:
        directives.extend(_directives(path, text))
    return ParsedUnit(directives)


def parse_environment_file(text: str, path: str = "") -> Dict[str, Excerpt]:
    """Return the variables of an environment file, by name."""
    text = text.replace("\r\n", "\n")
    text = re.sub(r"\\[ \t]+\n", r"\\\n", text)
    variables = {}
    for match in _FILE_VARIABLE.finditer(text):
        quoted = match.group("quoted").replace("\\\n", "")
        plain = match.group("plain").replace("\\\n", "").rstrip(_SPACES)
        value = "".join(split_words(quoted)) + re.sub(r"\\(.)", r"\1", plain)
        line = text.count("\n", 0, match.start()) + 1
        variables[match.group("name")] = Excerpt(value, path, line)
    return variables


def split_words(text: str) -> List[str]:
    """Split ``text`` at spaces outside of quotes, and remove the quotes, also one that is never closed."""
    return [_unquote(word) for word in _WORD.findall(text)]


def expand_variables(text: str, variables: Mapping[str, Excerpt]) -> str:
    """Return ``text`` with the value of each ${NAME}; an unknown variable is empty."""
    values = {name: value.text for name, value in variables.items()}
    return _BRACED_VARIABLE.sub(lambda match: values.get(match.group(1), ""), text)


def shell_command(argv: Sequence[str]) -> List[str]:
    """Return the words of the script in ``sh -c SCRIPT``, without ``exec``; nothing for any other command."""
    if len(argv) < 3 or argv[1] != "-c" or argv[0].rpartition("/")[2] not in _SHELLS:
        return []
    return [word for word in split_words(argv[2]) if word != "exec"]


def _directives(path: str, text: str) -> Iterator[Directive]:
    section = ""
    for first, *continuations in _logical_lines(path, text):
        key, equals, value = first.text.partition("=")
        key = key.strip(_SPACES)
        if key.startswith("["):
            section = key.strip("[]")
        elif equals:
            yield Directive(section, key, [first._replace(text=value), *continuations])


def _logical_lines(path: str, text: str) -> Iterator[List[Excerpt]]:
    """Yield each line together with the lines that continue it. Comments are skipped, also between such lines."""
    parts = []
    for number, raw_line in enumerate(text.split("\n"), 1):
        line = raw_line.rstrip(_SPACES)
        if line.lstrip(_SPACES).startswith(("#", ";")):
            continue
        final_backslashes = len(line) - len(line.rstrip("\\"))
        if final_backslashes % 2:
            parts.append(Excerpt(line[:-1] + " ", path, number))
        else:
            yield [*parts, Excerpt(line, path, number)]
            parts = []
    if parts:
        # systemd reads a last line that ends with a backslash, too.
        yield parts


def _unquote(word: str) -> str:
    return _QUOTING.sub(_quoted_content, word)


def _quoted_content(match: Match[str]) -> str:
    """Return the text inside a pair of quotes, or the character after a backslash."""
    quoted = match.group()
    if quoted.startswith("\\"):
        return quoted[1:]
    if quoted.startswith("'"):
        return quoted[1:-1]
    return re.sub(r'\\(["\\])', r"\1", quoted[1:-1])


def _expand_word(word: Excerpt, variables: Mapping[str, Excerpt]) -> List[Excerpt]:
    """Return the arguments for one word of a command. A word that is only a variable has that variable's location."""
    unset = word._replace(text="")
    bare = _BARE_VARIABLE.fullmatch(word.text)
    if bare:
        # systemd splits the value of $NAME into words, but not that of ${NAME}.
        value = variables.get(bare.group(1), unset)
        return [value._replace(text=text) for text in split_words(value.text)]
    braced = _BRACED_VARIABLE.fullmatch(word.text)
    origin = variables.get(braced.group(1), unset) if braced else word
    text = expand_variables(word.text, variables)
    return [origin._replace(text=text.replace("$$", "$").replace("%%", "%"))]
