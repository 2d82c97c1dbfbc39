"""Run etcdctl on one of the etcd members, over SSH and with JSON output. etcd's keys never leave the members' hosts.

IDs are numbers in JSON and hexadecimal in arguments. Do not read them from etcdctl's table output, which pads them with
blanks, or with JSON tools that read numbers as floats, which round them.
"""

from __future__ import annotations

import copy
import json
import re
import shlex
from contextlib import suppress
from typing import TYPE_CHECKING, Protocol
from urllib.parse import urlsplit

from pydantic import TypeAdapter, ValidationError

from scaler.clients import snapshot_space
from scaler.clients.clock import retry
from scaler.clients.meter import Meter
from scaler.clients.parallel import Threads
from scaler.clients.ssh import LostError, host_script, is_away
from scaler.clients.timeouts import Exact, limit_text, scaled_int, seconds_for
from scaler.errors import PreflightError, ScalerError, UnreachableError
from scaler.model.base import Gauge
from scaler.model.etcd import (
    Alarms,
    EndpointHash,
    EndpointHealth,
    EndpointStatus,
    EtcdState,
    HashKv,
    Member,
    MemberList,
    MemberStatus,
    Range,
    SnapshotStatus,
)
from scaler.model.etcd_versions import parse
from scaler.model.inventory import EtcdClient

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Sequence
    from pathlib import Path

    from scaler.clients.clock import Clock
    from scaler.clients.ssh import SshFiles
    from scaler.model.inventory import Host, Settings

PKI = "/etc/etcd/pki"
LOCAL = "https://127.0.0.1:2379"
_SECONDS = 6
# For commands that write the whole database, before the time for its size is added.
_SLOW_SECONDS = 600
_COMPACTED = "required revision has been compacted"
# The log of etcdctl if nothing listens on the member's port has one of these, depending on subcommand and version.
_SILENT = ("connection refused", "all SubConns are in TransientFailure")
_NO_PROGRAM = 127
# Run a program without the login's environment: an ETCDCTL_* variable beside its flag is fatal, and gRPC follows
# HTTPS_PROXY. With env, a missing program also gives the same exit status with and without sudo.
_CLEAN = ("sh", "-c", 'exec env -i PATH="$PATH" HOME="$HOME" ETCDCTL_API=3 "$@"', "sh")
# Run the program $1 out of the container of the process that listens at $0.
_IN_POD = r"""
pid=$(ss -ltnp "( src $0 or src 0.0.0.0:2379 )" | sed -n 's/.*"etcd",pid=\([0-9]*\).*/\1/p' | head -n 1)
[ -n "$pid" ] || { echo "$0: connection refused" >&2; exit 1; }
program=/proc/$pid/root$1; shift; exec "$program" "$@"
"""
_STATUS = TypeAdapter(tuple[EndpointStatus, ...])
_HEALTH = TypeAdapter(tuple[EndpointHealth, ...])
_HASHES = TypeAdapter(tuple[EndpointHash, ...])
# Errors of etcd if authentication is enabled and the client has no user, or not the required role.
_UNAUTHORIZED = ("permission denied", "user name is empty", "invalid auth token", "authentication failed")
_AUTH_HINT = (
    f"etcd's authentication is enabled: grant the role root to the user with the common name of {PKI}/server.crt"
)


class EtcdError(ScalerError):
    """A request to etcd failed, or its response is invalid."""

    kind = "etcd"


class SilentError(UnreachableError):
    """A host answers, but its etcd member does not."""

    kind = "etcd-silent"


class Etcd(Protocol):
    """The interface to etcd for steps."""

    def members(self) -> tuple[Member, ...]:
        """Return the member list."""

    def status(self, members: Iterable[Member]) -> dict[int, MemberStatus]:
        """Return the status of each of ``members`` that answers, by its ID."""

    def inspect(self) -> EtcdState:
        """Return members, their status and health, and alarms."""

    def quota(self, member: Member) -> int:
        """Return a member's quota in bytes from its metrics; 0 if they cannot be read."""

    def hashes(self, members: Iterable[Member], revision: int) -> dict[int, HashKv]:
        """Return the digest of each member's data at ``revision``."""

    def add_learner(self, peer_url: str) -> MemberList:
        """Add a learner; return it and the new member list."""

    def promote(self, member: Member, leader: Member) -> None:
        """Promote a learner to a voting member; the leader gets the request."""

    def remove(self, member: Member) -> None:
        """Remove a member."""

    def set_peer_url(self, member: Member, peer_url: str) -> None:
        """Change the URL at which the other members reach a member."""

    def listed_by(self, member: Member) -> tuple[Member, ...]:
        """Return the member list from one member."""

    def move_leader(self, leader: Member, to: Member) -> None:
        """Move the leadership to another voting member; the current leader gets the request."""

    def compact(self, revision: int) -> None:
        """Delete the history before ``revision``, unless that is done already."""

    def defragment(self, member: Member) -> None:
        """Rewrite a member's database without its unused pages; the member answers no request meanwhile."""

    def disarm(self) -> None:
        """Disarm all alarms of all members."""

    def delete(self, key: str) -> None:
        """Delete one key."""

    def read(self, prefix: str) -> dict[str, str]:
        """Return the values of all keys that begin with ``prefix``."""

    def revision_of(self, key: str) -> int:
        """Return the revision at which ``key`` was last written; 0 if it does not exist."""

    def without(self, hosts: Iterable[Host]) -> Etcd:
        """Return a client for the same etcd that does not use ``hosts``."""

    def including(self, hosts: Iterable[Host]) -> Etcd:
        """Return a client for the same etcd that also uses the new members on ``hosts``."""

    def through(self, client: EtcdClient) -> Etcd:
        """Return a client for the same etcd that connects as ``client`` says."""

    def snapshot(self, target: Path, progress: Callable[[str], None] = ...) -> SnapshotStatus:
        """Save a verified snapshot of a voting member to ``target`` on this machine."""


class Etcdctl:
    """etcdctl on the first of ``hosts`` that answers.

    If one of them has answered before and now none does, requests are retried for ``retry_seconds``. ``seconds`` is
    the timeout of each etcdctl command; those that handle the whole database get more, by its size. ``client`` is how
    etcdctl connects to the member on its own host.
    """

    def __init__(
        self,
        ssh: SshFiles,
        hosts: Sequence[Host],
        bin_dir: str,
        version: str,
        *,
        clock: Clock | None = None,
        retry_seconds: float = 0.0,
        seconds: int = _SECONDS,
        client: EtcdClient | None = None,
    ) -> None:
        self._client = client or EtcdClient()
        self._clock, self._retry_seconds = clock, retry_seconds
        self._answered = False
        self._ssh = ssh
        self._seconds = seconds
        self._hosts = tuple(hosts)
        self._bin = self._client.bin_dir or bin_dir
        self._version = version
        self._quotas: dict[int, int] = {}

    def members(self) -> tuple[Member, ...]:
        """Return the member list."""
        return self._parse(MemberList, self._call(["member", "list"])).members

    def status(self, members: Iterable[Member]) -> dict[int, MemberStatus]:
        """Return the status of each of ``members`` that answers, by its ID."""
        urls = [m.client_urls[0] for m in members if m.client_urls]
        if not urls:
            return {}
        # If an endpoint is down, etcdctl prints the status of the others and exits with 1.
        result = self._validate(_STATUS, self._call(["endpoint", "status"], urls, partial=True))
        return {each.status.header.member_id: each.status for each in result}

    def inspect(self) -> EtcdState:
        """Return members, their status and health, and alarms."""
        members = self.members()
        voters = [m for m in members if not m.learner and m.client_urls]
        owner = {m.client_urls[0]: m.id for m in voters}
        health = self._validate(_HEALTH, self._call(["endpoint", "health"], list(owner), partial=True))
        status = self.status(members)
        healthy = frozenset(owner[h.endpoint] for h in health if h.reads and owner[h.endpoint] in status)
        alarms = self._parse(Alarms, self._call(["alarm", "list"])).alarms if healthy else ()
        why = {owner[h.endpoint]: h.error for h in health if not h.reads}
        return EtcdState(
            members=members, status=status, healthy=healthy, why=why, alarms=alarms, quota=self._client.quota_bytes
        )

    def quota(self, member: Member) -> int:
        """Return a member's quota in bytes from its metrics; 0 if they cannot be read."""
        if not self._quotas.get(member.id):
            host, own = self._hosts[0], self._client
            files = {"ca_file": own.ca, "certificate": own.certificate, "key": own.key}
            with suppress(UnreachableError, ValueError):
                url = urlsplit(member.client_urls[0])
                request = {"address": url.hostname, "port": url.port, "files": files}
                result = host_script.run(self._ssh, host, "https.etcd_quota", request, timeout=30)
                self._quotas[member.id] = int(result.out)
        return self._quotas.get(member.id, 0)

    def hashes(self, members: Iterable[Member], revision: int) -> dict[int, HashKv]:
        """Return the digest of each member's data at ``revision``."""
        urls = [m.client_urls[0] for m in members if m.client_urls]
        if not urls:
            return {}
        seconds = seconds_for(self._database_bytes(urls), self._seconds)
        output = self._call(["endpoint", "hashkv", f"--rev={revision}"], urls, partial=True, seconds=seconds)
        result = self._validate(_HASHES, output)
        return {each.hashed.header.member_id: each.hashed for each in result}

    def add_learner(self, peer_url: str) -> MemberList:
        """Add a learner; return it and the new member list."""
        # etcdctl does not send the name "joining": etcd gets the name from the member itself when it starts.
        return self._parse(
            MemberList, self._change(["member", "add", "joining", "--learner", f"--peer-urls={peer_url}"])
        )

    def promote(self, member: Member, leader: Member) -> None:
        """Promote a learner to a voting member, on the leader: with authentication, followers refuse it (3.5, 3.6)."""
        self._change(["member", "promote", member.hex], leader.client_urls[:1])

    def remove(self, member: Member) -> None:
        """Remove a member."""
        self._change(["member", "remove", member.hex])

    def set_peer_url(self, member: Member, peer_url: str) -> None:
        """Change the URL at which the other members reach a member."""
        self._call(["member", "update", member.hex, f"--peer-urls={peer_url}"])

    def listed_by(self, member: Member) -> tuple[Member, ...]:
        """Return the member list from one member."""
        return self._parse(MemberList, self._call(["member", "list"], member.client_urls[:1])).members

    def move_leader(self, leader: Member, to: Member) -> None:
        """Move the leadership to another voting member; only the current leader accepts this request."""
        self._call(["move-leader", to.hex], leader.client_urls[:1])

    def compact(self, revision: int) -> None:
        """Delete the history before ``revision``, unless that is done already."""
        seconds = seconds_for(self._database_bytes(), _SLOW_SECONDS)
        try:
            self._call(["compact", str(revision), "--physical"], seconds=seconds)
        except EtcdError as e:
            if _COMPACTED not in e.message:
                raise

    def defragment(self, member: Member) -> None:
        """Rewrite a member's database without its unused pages; the member answers no request meanwhile."""
        urls = member.client_urls[:1]
        self._call(["defrag"], urls, repeatable=False, seconds=seconds_for(self._database_bytes(urls), _SLOW_SECONDS))

    def disarm(self) -> None:
        """Disarm all alarms of all members."""
        self._call(["alarm", "disarm"])

    def delete(self, key: str) -> None:
        """Delete one key."""
        self._call(["del", key])

    def read(self, prefix: str) -> dict[str, str]:
        """Return the values of all keys that begin with ``prefix``."""
        response = self._parse(Range, self._call(["get", prefix, "--prefix"]))
        return {each.key.decode(): each.value.decode() for each in response.pairs}

    def revision_of(self, key: str) -> int:
        """Return the revision at which ``key`` was last written; 0 if it does not exist."""
        response = self._parse(Range, self._call(["get", key, "--keys-only"]))
        return response.pairs[0].mod_revision if response.pairs else 0

    def without(self, hosts: Iterable[Host]) -> Etcdctl:
        """Return a client for the same etcd that does not use ``hosts``: removed members do not answer any more."""
        names = {host.name for host in hosts}
        rest = [host for host in self._hosts if host.name not in names]
        other = copy.copy(self)
        other._hosts = tuple(rest)  # noqa: SLF001 - a copy of this object
        return other

    def including(self, hosts: Iterable[Host]) -> Etcdctl:
        """Return a client for the same etcd that also uses the new members on ``hosts``."""
        other = copy.copy(self)
        other._hosts = (*self._hosts, *hosts)  # noqa: SLF001 - as above
        return other

    def through(self, client: EtcdClient) -> Etcdctl:
        """Return a client for the same etcd that connects as ``client`` says."""
        other = copy.copy(self)
        other._client = client  # noqa: SLF001 - as above
        return other

    def snapshot(self, target: Path, progress: Callable[[str], None] = lambda _: None) -> SnapshotStatus:
        """Save a snapshot on a member, and copy it to ``target`` meanwhile; the member checks its structure.

        Raises PreflightError, before anything is written, if this machine or every member lacks the room. After another
        error, the caller must delete ``target``.
        """
        host, before = self._first_with_room()
        snapshot_space.must_fit_here(target.parent, before.db_size)
        created = self._ssh.run(host, ["mktemp", "-d", f"{snapshot_space.DIRECTORY}/{snapshot_space.PREFIX}XXXXXX"])
        if created.status != 0:
            raise EtcdError(f"{host.name}: cannot create a directory for the snapshot: {created.err.strip()}")
        remote = created.out.strip()
        path = f"{remote}/etcd.db"
        seconds = seconds_for(before.db_size, _SLOW_SECONDS)
        try:
            progress(Gauge(f"{host.name}: saving {before.db_size / 1e6:.0f} MB"))
            meter = Meter(f"copying from {host.name}", progress)
            meter.expect(before.db_size)
            # One thread: the inspection follows the saving.
            with Threads(1) as pool:
                saving = pool.submit(self._run_on, host, ["snapshot", "save", path], [LOCAL], seconds=seconds)
                inspection = pool.submit(self._inspect_snapshot, host, path, seconds)
                sha256 = self._ssh.fetch_snapshot(host, path, target, meter, saving)
            # The snapshot has at least the revision that its member had before.
            status = inspection.result() or SnapshotStatus(hash=int(sha256[:8], 16), revision=before.header.revision)
            return status.model_copy(update={"sha256": sha256})
        finally:
            progress(Gauge())
            self._ssh.run(host, ["rm", "-rf", remote])

    def _inspect_snapshot(self, host: Host, path: str, seconds: int) -> SnapshotStatus | None:
        """Let etcd's own tool check a snapshot's structure; raises EtcdError if it is damaged.

        Returns None without such a tool: since 3.6 only etcdutl has this subcommand, and not every member has etcdutl.
        """
        # During an upgrade, a member may have a newer version than the inventory.
        for tool in ("etcdutl", *(["etcdctl"] if parse(self._version) < (3, 6, 0) else [])):
            command = [*self._program(host, tool), "snapshot", "status", path, "-w", "json"]
            result = self._ssh.run(host, command, timeout=seconds)
            if result.status == 0:
                return self._parse(SnapshotStatus, result.out)
            if result.status != _NO_PROGRAM:
                raise EtcdError(f"{host.name}: the snapshot is damaged: {_reason(result.err)}")
        return None

    def _first_with_room(self) -> tuple[Host, MemberStatus]:
        """Return the first host whose member answers, and that has room for a snapshot, with that member's status."""
        error: ScalerError = EtcdError("the inventory has no etcd member")
        full: list[PreflightError] = []
        for host in self._hosts:
            try:
                (endpoint,) = self._validate(_STATUS, self._run_on(host, ["endpoint", "status"], [LOCAL]))
                if endpoint.status.learner:
                    error = EtcdError(f"{host.name} is a learner, which serves no snapshot")
                    continue
                snapshot_space.must_fit_on_member(self._ssh, host, endpoint.status.db_size)
            except PreflightError as e:
                full.append(e)
            except ScalerError as e:
                error = e
            else:
                self._prefer(host)
                return host, endpoint.status
        if full:
            raise PreflightError("\n".join(refusal.message for refusal in full), hint=full[0].hint)
        raise error

    def _database_bytes(self, urls: Sequence[str] = ()) -> int:
        """Return the size of the largest database at ``urls``; without any, that of the first member that answers."""
        endpoints = self._validate(_STATUS, self._call(["endpoint", "status"], urls, partial=True))
        return max((endpoint.status.db_size for endpoint in endpoints), default=0)

    def _change(self, argv: Sequence[str], endpoints: Sequence[str] = ()) -> str:
        """Run a command that must not run twice.

        Raises LostError if it is unknown whether it ran; the member list then shows it.
        """
        return self._call(argv, endpoints, repeatable=False)

    def _call(
        self,
        argv: Sequence[str],
        endpoints: Sequence[str] = (),
        *,
        partial: bool = False,
        repeatable: bool = True,
        seconds: int = 0,
    ) -> str:
        """Run etcdctl on a member's host; try the next host if that fails, unless a change may have been made."""

        def is_transient(error: ScalerError) -> bool:
            return (
                is_away(error)
                and not isinstance(error, SilentError)
                and (repeatable or not isinstance(error, LostError))
            )

        def call() -> str:
            return self._try_hosts(argv, endpoints, partial=partial, repeatable=repeatable, seconds=seconds)

        if self._clock is None or not self._answered:
            return call()
        try:
            return retry(self._clock, call, when=is_transient, seconds=Exact(self._retry_seconds))
        except ScalerError as e:
            self._answered = not is_transient(e)
            raise

    def _try_hosts(
        self, argv: Sequence[str], endpoints: Sequence[str], *, partial: bool, repeatable: bool, seconds: int
    ) -> str:
        unreachable: ScalerError = EtcdError("the inventory has no etcd member")
        failed: EtcdError | None = None
        for host in self._hosts:
            try:
                result = self._run_on(host, argv, endpoints or [LOCAL], partial=partial, seconds=seconds)
            except EtcdError as e:
                # A member that was removed, or is cut off from the others, may still listen.
                if endpoints or not repeatable:
                    raise
                failed = failed or e
            except LostError as e:
                if not repeatable:
                    raise
                unreachable = e
            except UnreachableError as e:
                # The error of a host that answers is more useful than that of an unreachable one.
                if isinstance(e, SilentError) or not isinstance(unreachable, SilentError):
                    unreachable = e
            else:
                self._answered = True
                self._prefer(host)
                return result
        raise failed or unreachable

    def _prefer(self, host: Host) -> None:
        """Try ``host`` first from now on, so that the timeout of an unreachable host is spent only once."""
        self._hosts = (host, *(other for other in self._hosts if other is not host))

    def _run_on(
        self,
        host: Host,
        argv: Sequence[str],
        endpoints: Sequence[str],
        *,
        partial: bool = False,
        seconds: int = 0,
    ) -> str:
        own = self._client
        seconds = seconds or self._seconds
        limits = [f"--command-timeout={scaled_int(seconds)}s", f"--dial-timeout={scaled_int(3)}s"]
        timeouts = [] if argv[0] == "snapshot" else limits
        urls = ",".join(own.url(host) if url == LOCAL else url for url in endpoints)
        command = [
            *self._program(host, "etcdctl"),
            *own.tls_flags,
            f"--endpoints={urls}",
            *timeouts,
            *argv,
            "-w",
            "json",
        ]
        # etcdctl queries one endpoint after the other, each with the whole timeout.
        result = self._ssh.run(host, command, timeout=max(30, seconds * len(endpoints) + 10))
        if result.status != 0 and not (partial and result.out.strip().startswith("[")):
            if endpoints == [LOCAL] and any(sign in result.err for sign in _SILENT):
                raise SilentError(f"{host.name}: etcd does not answer there: {_reason(result.err)}")
            reason = _reason(result.err)
            if timeouts and "deadline exceeded" in reason:
                reason += f"; the timeout is {limit_text(seconds)}"
            hint = _AUTH_HINT if any(refusal in reason for refusal in _UNAUTHORIZED) else ""
            raise EtcdError(f"etcdctl {shlex.join(argv[:2])} on {host.name}: {reason}", hint=hint)
        return result.out

    def _program(self, host: Host, name: str) -> list[str]:
        path = f"{self._bin}/{name}"
        listener = urlsplit(self._client.url(host)).netloc
        return [*_CLEAN, *(["sh", "-c", _IN_POD, listener] if self._client.in_pod else []), path]

    def _parse[T](self, model: type[T], text: str) -> T:
        return self._validate(TypeAdapter(model), text)

    def _validate[T](self, adapter: TypeAdapter[T], text: str) -> T:
        try:
            return adapter.validate_json(text.strip() or "{}")
        except ValidationError as e:
            raise EtcdError(f"cannot parse the output of etcdctl: {e.errors(include_url=False)[0]['msg']}") from e


def etcdctl_argv(settings: Settings, host: Host) -> list[str]:
    """Return etcdctl on ``host``, with the options that connect it to the member there."""
    own = settings.etcd_client or EtcdClient()
    program = f"{own.bin_dir or settings.bin_dir}/etcdctl"
    return [program, f"--endpoints={own.url(host)}", *own.tls_flags]


def etcdctl_line(settings: Settings, host: Host) -> str:
    """Return the command with which an operator on ``host`` connects to its member."""
    own = settings.etcd_client or EtcdClient()
    root = '"/proc/$(pgrep -xo etcd)/root"' if own.in_pod else ""
    return f"ETCDCTL_API=3 {root}{shlex.join(etcdctl_argv(settings, host))}"


def _reason(err: str) -> str:
    """Return the reason in ``err``: a failure of TLS, a fatal log line, or the last line that is not in JSON."""
    # etcdctl tries again until its timeout, and has this cause only in a log line.
    if failure := re.search(r'\btls: [^"\\]+|\bx509: [^"\\]+', err):
        return failure[0].strip()
    lines = [line for line in err.splitlines() if line.strip()]
    for line in lines:
        with suppress(ValueError, TypeError, KeyError):
            entry = json.loads(line)
            if entry["level"] in {"fatal", "panic"}:
                details = [str(entry[key]) for key in ("error", "environment-variable") if key in entry]
                return ": ".join([entry["msg"], *details])
    plain = [line for line in lines if not line.startswith("{")]
    return plain[-1].removeprefix("Error: ").strip() if plain else "no answer"
