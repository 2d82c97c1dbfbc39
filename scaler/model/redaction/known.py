"""Remember the secrets that this process has read, and hide them in text and in JSON."""

from __future__ import annotations

import json
import re
from functools import cache
from typing import TYPE_CHECKING, Any
from urllib.parse import quote, unquote

from scaler.model.redaction import commands, forms
from scaler.model.redaction.forms import HIDDEN, SHORTEST
from scaler.model.redaction.variables import leaves, replace_leaves

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping, Sequence

    from scaler.model.redaction.variables import SingleValue

# Replaces a number, which must stay one in JSON.
HIDDEN_NUMBER = -1
# Replaces a login's user: scaler parses plans in journals and in JSON output, and needs a valid name there.
HIDDEN_USER = "redacted"
# Hiding these everywhere would break the commands in hints and the paths in plans, and give the password away.
_OWN_WORDS = re.compile(
    r"scaler|cluster|status|resume|rollback|abandon|(add|remove|replace)-(node|master|etcd)|reboot|repair|upgrade"
    r"|restore|verify|failed|inventory|(master|worker|secret)s?|standby|password|default|encrypted|localhost"
    r"|kube(let|ctl|rnetes|-system|-proxy|-apiserver)|containerd|systemd|haproxy|keepalived"
    r"|/(etc|opt|run|usr|var)(/[\w.-]+)*/?"
)
_WORD_OR_NUMBER = re.compile(r"[a-z_-]{1,12}|[\d.]{1,15}")
# In JSON, such a value is a status, a step or the like, unless it has one of the free keys.
_IDENTIFIER = re.compile(r"[a-z_-]+")
_FREE_KEYS = {"message", "argv"}
# The variables of an inventory for each field of a connection.
USER_VARIABLES = {"user": {"ansible_user", "ansible_ssh_user"}, "jump_user": {"ssh_jump_user"}}
_URL_LOGIN = re.compile(r"://[^/\s]+@")


class Secrets:
    """The secrets of inventories and files. Threads may learn and hide at the same time."""

    def __init__(self) -> None:
        self.forget()

    def forget(self) -> None:
        """Begin without any secret."""
        # Each spelling of a secret, with the keys under which it was found.
        self._keys_by_text: dict[str, frozenset[str]] = {}
        self._encrypted_keys: set[str] = set()
        self._public: set[str] = set()
        self._in_inventory: set[str | int] = set()

    def add(self, secret: str, key: str = "") -> None:
        """Remember ``secret``, also as URLs, JSON, Python and units spell it, and each of its lines."""
        text = secret.strip()
        escaped = json.dumps(text, ensure_ascii=False)[1:-1]
        spellings = {text, escaped, escaped.replace("%", "%%"), escaped.replace("%", "%%").replace("$", "$$")}
        spellings |= {json.dumps(text)[1:-1], repr(text)[1:-1], unquote(text), quote(text, safe="", errors="replace")}
        spellings |= {line.strip() for line in text.splitlines() if not line.startswith("-----")}
        for spelling in spellings - {"", HIDDEN}:
            self._keys_by_text[spelling] = self._keys_by_text.get(spelling, frozenset()) | {key}

    def learn_inventory(self, variables_by_host: Mapping[str, Mapping[str, Any]]) -> None:
        """Remember the secrets of an inventory, and the names that must stay readable."""
        self._public.update(variables_by_host)
        # Hosts share the values of their groups.
        distinct = {}
        for variables in variables_by_host.values():
            for name, value in variables.items():
                distinct[name, id(value)] = value
        for (name, _), value in distinct.items():
            if name == "pools" and isinstance(value, dict):
                self._public.update(map(str, value))
            for leaf in leaves({name: value}):
                self._in_inventory.add(leaf.value)
                self._learn(leaf)

    def learn_encrypted(self, variables: Mapping[str, Any], secrets: Sequence[object] = ()) -> None:
        """Remember ``variables`` from Ansible Vault; with ``secrets``, only those values or parts of values."""
        for leaf in leaves(variables):
            if leaf.is_public or (secrets and leaf.value not in secrets) or _is_small_number(leaf.value):
                continue
            self._learn(leaf)
            for key, text in (leaf.whole, leaf.setting):
                self.add(text, key)
                self._encrypted_keys.add(key)
            for part in secrets:
                if isinstance(part, str) and part != leaf.value and part in str(leaf.value):
                    self.add(part)

    def learn_file(self, content: bytes, *, is_encrypted: bool) -> None:
        """Remember the passwords in a user's file, since a service may quote it in an error."""
        if b"\0" in content:
            return
        text = content.decode(errors="replace").strip()
        found = forms.passwords_in_file(text)
        if is_encrypted:
            found += forms.generated_words(text)
        if is_encrypted and "\n" not in text:
            found.append(text)
        for secret in found:
            self.add(secret.strip("\"'"))

    def learn_command(self, words: Sequence[str]) -> None:
        """Remember each of the ``words`` of a user's command that may be a secret."""
        for secret, name in commands.possible_secrets(words):
            self.add(secret, name)

    def learn_plan(self, plan: Mapping[str, Any], *, is_recorded: bool = False) -> None:
        """Remember the secrets in the variables of the hosts of ``plan``.

        A plan that ``is_recorded`` in a journal does not say which values came from Vault. So each text that the
        inventory no longer has counts as a former secret.
        """
        distinct = {}
        hosts = plan.get("hosts")
        for host in hosts if isinstance(hosts, list) else ():
            if isinstance(host, dict) and isinstance(host.get("variables"), dict):
                self._public.add(str(host.get("name")))
                distinct[repr(host["variables"])] = host["variables"]
        for variables in distinct.values():
            for leaf in leaves(variables):
                self._learn(leaf)
                if is_recorded and self._may_be_former_secret(leaf):
                    key, text = leaf.whole if len(leaf.keys) > 1 else leaf.setting
                    self.add(text, key)

    def _may_be_former_secret(self, leaf: SingleValue) -> bool:
        if leaf.is_public or isinstance(leaf.value, int) or leaf.value in self._in_inventory:
            return False
        return HIDDEN not in leaf.value and not forms.is_harmless(*leaf.setting)

    def _learn(self, leaf: SingleValue) -> None:
        text = str(leaf.value)
        if leaf.is_public:
            self._public.add(text)
            return
        if "{{" in text:
            # A playbook that was run by hand may have put a value from Vault in its place.
            self._encrypted_keys.add(leaf.setting[0])
        if secret := leaf.named_secret:
            self.add(secret, leaf.setting[0])
        for start, end in forms.certain_secrets(text):
            self.add(text[start:end].strip("\"'"))
        for password in forms.passwords_of_logins(text):
            self.add(password)

    def is_secret(self, name: str, value: str) -> bool:
        """Return whether a comparison must not show the ``value`` of a --flag, or of a variable of the environment."""
        if re.search(r"[^/\s]:[^/\s]*@|://[^/\s]*@", value):
            return True
        # The value that a host still has may be the previous secret.
        keys = {name.lstrip("-"), name.rpartition(".")[2]}
        if not keys.isdisjoint(self._encrypted_keys) and "{{" not in value:
            return True
        is_flag = name.startswith("--")
        if re.fullmatch(r"true|false|\d{1,4}", value) or (is_flag and value.startswith("/")):
            return False
        has_secret_name = forms.is_password_name(name) or name.lower().endswith(("key", "credential", "credentials"))
        return has_secret_name or not (is_flag or forms.is_plain_variable(name))

    def hide(self, text: str) -> str:
        """Return ``text`` without the known secrets, and without what can only be a secret."""
        parts = []
        position = 0
        for start, end in sorted((*self._find(text), *forms.certain_secrets(text))):
            if start >= position:
                parts += [text[position:start], HIDDEN]
            position = max(position, end)
        return "".join(parts) + text[position:] if parts else text

    def _find(self, text: str) -> Iterator[tuple[int, int]]:
        for secret in filter(text.__contains__, list(self._keys_by_text)):
            for pattern in self._patterns(secret):
                yield from (found.span(1) for found in re.finditer(pattern, text))

    def _patterns(self, secret: str) -> list[str]:
        """Return where ``secret`` is hidden: a common one only after its key, and a word not inside of a name."""
        group = f"({re.escape(secret)})"
        word_end = r"(?![\w/-]|[.:]\w)"
        if len(secret) < SHORTEST or secret in self._public or _OWN_WORDS.fullmatch(secret):
            keys = filter(None, self._keys_by_text[secret])
            return [rf"""\b{re.escape(key)}["']? ?[=:] ?["']?{group}{word_end}""" for key in keys]
        if _WORD_OR_NUMBER.fullmatch(secret) or any(secret in name for name in list(self._public)):
            return [rf"(?<![\w./-]){group}{word_end}"]
        return [group]

    def hide_variables(self, variables: Mapping[str, Any]) -> dict[str, Any]:
        """Return an inventory's ``variables`` without secrets, however short; keys and types stay."""
        return replace_leaves(variables, self._hide_leaf)

    def _hide_leaf(self, leaf: SingleValue) -> object:
        if leaf.is_public:
            return leaf.value
        known = [text for key, text in (leaf.whole, leaf.setting) if key in self._keys_by_text.get(text, ())]
        secret = max([*known, leaf.named_secret, leaf.unknown_environment], key=len)
        if isinstance(leaf.value, int):
            return HIDDEN_NUMBER if secret else leaf.value
        text = HIDDEN.join(leaf.value.rsplit(secret, 1)) if secret else leaf.value
        for password in forms.passwords_of_logins(text):
            text = text.replace(f":{password}@", f":{HIDDEN}@")
        return _URL_LOGIN.sub(f"://{HIDDEN}@", self.hide(text))

    def hide_json(self, document: Any) -> Any:  # noqa: ANN401 - any JSON value
        """Return ``document`` without secrets; keys, types and the words that programs compare stay."""
        # Hundreds of hosts have the same variables and lines.
        hide = cache(self._hide_json_text)
        hidden_variables: dict[str, dict[str, Any]] = {}

        def visit(key: str, value: object) -> object:
            if isinstance(value, str):
                return hide(key, value)
            if isinstance(value, list | tuple):
                return [visit(key, item) for item in value]
            if not isinstance(value, dict):
                return value
            if key != "variables":
                return {name: visit(name, item) for name, item in value.items()}
            content = repr(value)
            if content not in hidden_variables:
                hidden_variables[content] = self.hide_variables(value)
            return hidden_variables[content]

        return visit("", document)

    def _hide_json_text(self, key: str, text: str) -> str:
        if key in USER_VARIABLES:
            is_encrypted = not USER_VARIABLES[key].isdisjoint(self._keys_by_text.get(text, ()))
            return HIDDEN_USER if is_encrypted else text
        is_identifier = key not in _FREE_KEYS and _IDENTIFIER.fullmatch(text)
        return text if is_identifier or text in self._public else self.hide(text)


def _is_small_number(value: object) -> bool:
    return isinstance(value, int) and len(str(value)) < SHORTEST


def has_placeholder(value: object) -> bool:
    """Return whether a part of a variable's ``value`` may have been hidden."""
    return any(leaf.value == HIDDEN_NUMBER or HIDDEN in str(leaf.value) for leaf in leaves({"": value}))


SECRETS = Secrets()
