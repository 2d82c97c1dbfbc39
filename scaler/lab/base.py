"""Build the base image of all hosts: a small Debian with every package that a host may need. Only sshd is started."""

from __future__ import annotations

import hashlib
import json
import shutil
import tempfile
from pathlib import Path
from typing import TYPE_CHECKING, NamedTuple

from filelock import FileLock

from scaler.lab.apt import debian_sources, render_deb822
from scaler.lab.disk import unmount_below
from scaler.lab.tools import do

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping, Sequence


SECONDS = 1800
_UNUSED = ("man", "doc", "locale")
# Runs a build. When this process is killed, the build and what it mounted end with it.
ISOLATED = (
    "setpriv",
    "--pdeathsig=KILL",
    "unshare",
    "--mount",
    # Otherwise the namespace keeps the disks of other labs mounted, and they cannot be removed during the build.
    "--propagation=slave",
    "--pid",
    "--fork",
    "--kill-child",
    "--mount-proc",
)


def bootstrap(rootfs: Path, release: str, packages: Sequence[str], *options: str) -> None:
    """Fill ``rootfs`` with packages of a release; ``options`` are options of mmdebstrap."""
    sources = rootfs.with_name("machine.sources")
    sources.write_text(render_deb822(debian_sources(release)))
    proxies = [line for line in do(["apt-config", "dump"]).out.splitlines() if line.startswith("Acquire::http")]
    do(
        [
            *ISOLATED,
            "mmdebstrap",
            "--quiet",
            "--mode=root",
            "--format=directory",
            f"--include={','.join(packages)}",
            *options,
            *(f"--dpkgopt=path-exclude=/usr/share/{part}/*" for part in _UNUSED),
            *(f"--aptopt={line}" for line in proxies),
            release,
            str(rootfs),
            str(sources),
        ],
        timeout=SECONDS,
        hint="the lab installs Debian packages from the mirrors in /etc/apt; see that 'apt-get update' works",
    )


# Debian releases for the hosts, by version number.
RELEASES = {12: "bookworm", 13: "trixie"}
FAKETIME = "/usr/lib/x86_64-linux-gnu/faketime/libfaketime.so.1"
HOST_SETTINGS = "/etc/scaler-lab/host"
PRODUCT_UUID = "/etc/scaler-lab/product_uuid"
USERS = {"ops": 1000, "nosudo": 1001}

_PACKAGES = """
    systemd systemd-sysv dbus openssh-server sudo python3 iproute2 iptables kmod ca-certificates procps iputils-ping
    containerd runc containernetworking-plugins haproxy nginx-light libnginx-mod-stream keepalived
    bird2 socat conntrack ipset ebtables ethtool nftables libfaketime
"""

_UNITS_OFF = """
    bird containerd haproxy nginx keepalived apt-daily.timer apt-daily-upgrade.timer dpkg-db-backup.timer
    e2scrub_all.timer e2scrub_reap fstrim.timer
"""

_EARLY = f"""\
#!/bin/sh
# What a real host has from its kernel and its cable, before anything else starts.
. {HOST_SETTINGS}
mount --make-rshared /
# systemd-nspawn gives v1 controllers read-only; containerd and the kubelet make cgroups.
for tree in /sys/fs/cgroup/*; do
    if mountpoint -q "$tree"; then mount -o remount,bind,rw "$tree"; fi
done
if [ -e /sys/class/dmi/id/product_uuid ]; then mount --bind {PRODUCT_UUID} /sys/class/dmi/id/product_uuid; fi
ip link set lo up
ip link set host0 address "$MAC"
ip address add "$ADDRESS" dev host0
ip link set host0 up
ip route add default via "$GATEWAY"
sysctl -qw net.ipv4.ip_forward=1
if [ -e /proc/sys/net/bridge ]; then sysctl -qw net.bridge.bridge-nf-call-iptables=1; fi
exit 0
"""

LOGIN_FILES = {
    "etc/ssh/sshd_config.d/scaler-lab.conf": (
        "HostKey /etc/ssh/ssh_host_ed25519_key\nPermitRootLogin prohibit-password\nPasswordAuthentication no\n"
        "UseDNS no\nMaxStartups 100\nMaxSessions 100\n"
    ),
    # sudo resets the environment, but a shifted clock must apply under sudo too.
    "etc/sudoers.d/scaler-lab": "ops ALL=(ALL:ALL) NOPASSWD: ALL\nDefaults env_file=/etc/environment\n",
    "etc/environment": "",
}
_FILES = {
    "usr/local/sbin/scaler-lab-early": _EARLY,
    "etc/systemd/system/scaler-lab-early.service": """\
[Unit]
Description=what a lab host needs before anything else
DefaultDependencies=no
Before=sysinit.target

[Service]
Type=oneshot
RemainAfterExit=yes
ExecStart=/usr/local/sbin/scaler-lab-early

[Install]
WantedBy=sysinit.target
""",
    # Limit the time to stop units, so that a host powers off before a test times out.
    "etc/systemd/system.conf.d/scaler-lab.conf": "[Manager]\nDefaultTimeoutStopSec=15s\n",
    **LOGIN_FILES,
    # No name server: DNS queries must not leave this machine or wait for a timeout.
    "etc/resolv.conf": "",
}

_REMOVED = (
    "usr/sbin/policy-rc.d",
    "etc/ssh/ssh_host_*",
    "etc/hostname",
    "etc/machine-id",
    "etc/apt/sources.list.d/*",
    "etc/apt/sources.list",
    # The kernel settings belong to this machine. A host must not change them at every boot.
    "usr/lib/sysctl.d/*",
    "etc/sysctl.d/99-sysctl.conf",
    "etc/sysctl.conf",
    "etc/systemd/system/multi-user.target.wants/remote-fs.target",
    "var/lib/apt/lists/*",
    "var/cache/apt/*.bin",
    "var/log/*.log",
)

_NO_DAEMONS = (
    'printf "#!/bin/sh\\nexit 101\\n" > "$1/usr/sbin/policy-rc.d"',
    'chmod 755 "$1/usr/sbin/policy-rc.d"',
)


def recipe(release: str) -> str:
    """Return everything that determines the content of the image, as text."""
    return json.dumps([release, _PACKAGES, _UNITS_OFF, _FILES, _REMOVED, _NO_DAEMONS, USERS], sort_keys=True)


def base_path(cache: Path, release: str) -> Path:
    """Return the path of the image for this recipe, whether or not it exists yet."""
    return image_path(cache, recipe(release))


def image_path(cache: Path, content: str) -> Path:
    """Return the path of the image whose recipe is ``content``."""
    return cache.absolute() / "lab" / f"base-{hashlib.sha256(content.encode()).hexdigest()[:12]}"


class Additions(NamedTuple):
    """What an image has beyond the base image: packages, files, symbolic links and enabled units."""

    packages: Sequence[str]
    files: Mapping[str, str]
    links: Mapping[str, str]
    units: Sequence[str]


def ensure_base(cache: Path, release: str, progress: Callable[[str], None]) -> Path:
    """Build the image of the containers unless it exists."""

    def build(rootfs: Path) -> None:
        progress(f"building the hosts' base image, Debian {release} (once, about a minute)")
        _build(rootfs, release, Additions(packages=(), files={}, links={}, units=()))

    return ensure_image(base_path(cache, release), build)


def ensure_extended(cache: Path, release: str, additions: Additions, progress: Callable[[str], None]) -> Path:
    """Build an image of containers with ``additions`` unless it exists."""

    def build(rootfs: Path) -> None:
        progress(f"building an image of Debian {release} with {', '.join(additions.packages)} (once, a few minutes)")
        _build(rootfs, release, additions)

    return ensure_image(image_path(cache, recipe(release) + json.dumps(additions, sort_keys=True)), build)


def _build(rootfs: Path, release: str, additions: Additions) -> None:
    hooks = [f"--essential-hook={hook}" for hook in _NO_DAEMONS]
    bootstrap(rootfs, release, [*_PACKAGES.split(), *additions.packages], "--variant=minbase", *hooks)
    configure(rootfs, _REMOVED, {**_FILES, **additions.files})
    (rootfs / "usr/local/sbin/scaler-lab-early").chmod(0o755)
    for name, target in additions.links.items():
        (rootfs / name).unlink(missing_ok=True)
        (rootfs / name).symlink_to(target)
    do(["systemctl", f"--root={rootfs}", "--quiet", "disable", *_UNITS_OFF.split()])
    do(["systemctl", f"--root={rootfs}", "--quiet", "enable", "scaler-lab-early.service", *additions.units])


def ensure_image(base: Path, build: Callable[[Path], None]) -> Path:
    """Build the image ``base`` unless it exists. An interrupted build leaves nothing that looks like an image."""
    if base.is_dir():
        return base
    base.parent.mkdir(parents=True, exist_ok=True)
    with FileLock(base.parent / ".base.lock"):
        if base.is_dir():
            return base
        # This process holds the lock, so these directories were left by builds that were killed.
        for rest in base.parent.glob(".base-*.tmp"):
            unmount_below(rest)
            shutil.rmtree(rest)
        work = Path(tempfile.mkdtemp(prefix=".base-", suffix=".tmp", dir=base.parent))
        build(work / "rootfs")
        (work / "rootfs").replace(base)
        shutil.rmtree(work)
    return base


def configure(rootfs: Path, removed: Sequence[str], files: Mapping[str, str]) -> None:
    """Delete the paths that match ``removed`` in a new image, write ``files``, and create the users."""
    for pattern in removed:
        for path in rootfs.glob(pattern):
            path.unlink() if path.is_symlink() or path.is_file() else shutil.rmtree(path)
    (rootfs / "etc/apt/apt.conf.d/99mmdebstrap").unlink(missing_ok=True)
    for name, text in files.items():
        path = rootfs / name
        path.unlink(missing_ok=True)
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(text)
    (rootfs / "etc/sudoers.d/scaler-lab").chmod(0o440)
    for user, uid in USERS.items():
        do(["chroot", str(rootfs), "useradd", "--create-home", "--shell=/bin/bash", f"--uid={uid}", user])
    rootfs.chmod(0o755)
