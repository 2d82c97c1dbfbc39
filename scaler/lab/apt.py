"""Download Debian's packages without changing this machine's apt configuration."""

from __future__ import annotations

import re
import shutil
from contextlib import contextmanager
from dataclasses import dataclass, replace
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import TYPE_CHECKING, NamedTuple

from scaler.clients.local.process import Completed, ProcessError, run
from scaler.errors import LabError

if TYPE_CHECKING:
    from collections.abc import Iterator


ETC = Path("/etc/apt")
OS_RELEASE = Path("/etc/os-release")
KEYRING = Path("/usr/share/keyrings/debian-archive-keyring.gpg")
RELEASE = "bookworm"

_ONE_LINE = re.compile(r"deb\s+(?:\[(?P<options>[^\]]*)\]\s+)?(?P<uri>\S+)\s+(?P<suite>\S+)\s+(?P<components>.+)")


@dataclass(frozen=True)
class Source:
    """One entry of the machine's apt sources."""

    uris: str
    suites: tuple[str, ...]
    components: tuple[str, ...]
    signed_by: str = ""


def parse_deb822(text: str) -> list[Source]:
    """Read the enabled ``deb`` entries of a ``.sources`` file."""
    found = []
    for stanza in re.split(r"\n\s*\n", re.sub(r"(?m)^#.*\n?", "", text)):
        # A continued line starts with a blank and belongs to the field above it.
        fields = dict(re.findall(r"(?m)^([\w-]+):[ \t]*((?:.*)(?:\n[ \t].*)*)", stanza))
        values = {key.lower(): value.strip() for key, value in fields.items()}
        if "deb" not in values.get("types", "").split() or values.get("enabled", "yes").lower() in {"no", "false"}:
            continue
        found.append(
            Source(
                uris=" ".join(values.get("uris", "").split()),
                suites=tuple(values.get("suites", "").split()),
                components=tuple(values.get("components", "").split()),
                signed_by=values.get("signed-by", ""),
            )
        )
    return found


def parse_list(text: str) -> list[Source]:
    """Read the ``deb`` entries of a ``.list`` file."""
    found = []
    for line in text.splitlines():
        if match := _ONE_LINE.fullmatch(line.split("#", 1)[0].strip()):
            options = dict(option.split("=", 1) for option in (match["options"] or "").split() if "=" in option)
            components = tuple(match["components"].split())
            found.append(Source(match["uri"], (match["suite"],), components, options.get("signed-by", "")))
    return found


def debian_sources(release: str, *, etc: Path = ETC, os_release: Path = OS_RELEASE) -> list[Source]:
    """Return the sources of Debian's ``release``: this machine's Debian mirrors, or else the default ones."""
    system = dict(re.findall(r'(?m)^(\w+)="?([\w-]+)', os_release.read_text()))
    # The mirrors of Ubuntu's own release do not have Debian.
    own = system.get("VERSION_CODENAME", release) if system.get("ID") == "debian" else release
    suites = {name + part: release + part for name in (own, RELEASE) for part in ("", "-updates", "-security")}
    found = []
    for path in sorted([etc / "sources.list", *(etc / "sources.list.d").glob("*")]):
        parse = {".sources": parse_deb822, ".list": parse_list}.get(path.suffix)
        for source in parse(path.read_text()) if parse and path.is_file() else ():
            wanted = tuple(suites[suite] for suite in source.suites if suite in suites)
            # Third-party repositories may use Debian's suite names, but not Debian's key.
            debians = not source.signed_by or "debian" in source.signed_by or "PGP" in source.signed_by
            if wanted and "main" in source.components and debians:
                found.append(Source(source.uris, wanted, ("main",), source.signed_by))
    return found or _default_sources(release)


def _default_sources(release: str) -> list[Source]:
    """Return the sources that mmdebstrap takes if it is given none. It is stopped before it contacts them."""
    if not (KEYRING.exists() and shutil.which("mmdebstrap")):
        raise LabError(
            f"no Debian mirror for {release} in this machine's apt sources, and the default one needs two packages",
            hint="apt install debian-archive-keyring mmdebstrap",
        )
    hook = '--setup-hook=cat "$1/etc/apt/sources.list" >&2; false'
    argv = ["mmdebstrap", "--mode=chrootless", "--variant=extract", "--skip=check", hook, release, "/dev/null"]
    printed = run(argv, check=False).err
    if not (found := parse_list(printed)):
        raise LabError(f"mmdebstrap names no mirror of {release}: {printed}", hint=f"add a Debian mirror to {ETC}")
    return [replace(source, signed_by=str(KEYRING)) for source in found]


def render_deb822(sources: list[Source], types: str = "deb") -> str:
    """Write sources as a ``.sources`` file of ``deb`` or ``deb-src`` entries."""
    stanzas = []
    for source in sources:
        lines = [f"Types: {types}", f"URIs: {source.uris}", f"Suites: {' '.join(source.suites)}"]
        lines.append(f"Components: {' '.join(source.components)}")
        if source.signed_by:
            # The entry may contain the key itself. Its lines after the first are already indented.
            separator = "\n " if source.signed_by.startswith("-----") else " "
            lines.append(f"Signed-By:{separator}{source.signed_by}")
        stanzas.append("\n".join(lines) + "\n")
    return "\n".join(stanzas)


DOWNLOAD_SECONDS = 900
HINT = "see whether `apt-get update` works on this machine"

# Clear the hooks: container images and desktops use them to clean and index this machine's own caches. With an empty
# dpkg status, the available versions do not depend on the installed packages.
CONFIG = """\
#clear APT::Update::Pre-Invoke;
#clear APT::Update::Post-Invoke;
#clear APT::Update::Post-Invoke-Success;
APT::Sandbox::User "root";
Acquire::Languages "none";
Dir::Etc::sourcelist "/dev/null";
Dir::Etc::sourceparts "{root}/sources";
Dir::State "{root}/state";
Dir::State::lists "{root}/lists";
Dir::State::status "{root}/status";
Dir::Cache "{root}/cache";
"""


class Apt(NamedTuple):
    """The lab's own apt configuration: this machine's mirrors, keys and proxies; separate lists, cache and status."""

    config: Path

    def get(self, *arguments: str, cwd: Path | None = None) -> Completed:
        """Run apt-get and wait until it ends."""
        argv = ["apt-get", "-q", "-c", str(self.config), *arguments]
        try:
            return run(argv, timeout=DOWNLOAD_SECONDS, cwd=cwd)
        except ProcessError as e:
            raise LabError(e.message, hint=HINT) from e

    def source_version(self, package: str) -> str:
        """Return the Debian version of a source package in this release."""
        uris = self.get("source", "--print-uris", "--only-source", package).out
        found = re.search(rf" {re.escape(package)}_(\S+)\.dsc ", uris)
        if found is None:
            raise LabError(f"the machine's mirror offers no source package {package}")
        return found[1]

    def unpack(self, package: str, into: Path) -> str:
        """Unpack a binary package into a directory without installing it, and return its Debian version."""
        with TemporaryDirectory(dir=into.parent) as fresh:
            self.get("download", package, cwd=Path(fresh))
            (deb,) = Path(fresh).glob("*.deb")
            run(["dpkg-deb", "-x", str(deb), str(into)], timeout=DOWNLOAD_SECONDS)
            return run(["dpkg-deb", "-f", str(deb), "Version"]).out.strip()


@contextmanager
def private_apt(parent: Path, release: str = RELEASE) -> Iterator[Apt]:
    """Create an Apt with new package lists in a temporary directory below ``parent``, which is removed at the end."""
    sources = render_deb822(debian_sources(release), types="deb deb-src")
    with TemporaryDirectory(dir=parent, prefix="apt.") as temporary:
        root = Path(temporary)
        for name in ("sources", "state", "lists/partial", "cache/archives/partial"):
            (root / name).mkdir(parents=True)
        (root / "status").touch()
        (root / "sources" / "lab.sources").write_text(sources)
        config = root / "apt.conf"
        config.write_text(CONFIG.format(root=root))
        apt = Apt(config)
        # apt only warns about a mirror that does not answer. The warning explains why the lists are missing.
        result = apt.get("update").err.strip().splitlines()
        if not any((root / "lists").glob("*Sources*")):
            raise LabError(f"no mirror gave its lists of {release}: {' / '.join(result[-3:])}", hint=HINT)
        yield apt


def upstream(version: str) -> str:
    """Turn Debian's version into upstream's tag: 1.20.5+really1.20.2-1.1 into v1.20.2, 1.6.20~ds1-1 into v1.6.20."""
    bare = version.partition(":")[2] or version
    bare = bare.rpartition("-")[0] or bare
    bare = bare.rpartition("+really")[2]
    return "v" + re.sub(r"[+~](?:ds|dfsg|repack).*$", "", bare)
