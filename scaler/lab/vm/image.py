"""Build the image of the virtual machines: Debian as newly installed, with swap and nothing for Kubernetes."""

from __future__ import annotations

import json
import os
from typing import TYPE_CHECKING

from scaler.lab import base
from scaler.lab.tools import do

if TYPE_CHECKING:
    from collections.abc import Callable
    from pathlib import Path

_INSTALLED = """
    linux-image-amd64 dbus libpam-systemd openssh-server sudo python3 apparmor systemd-resolved ca-certificates zstd
    apt-utils libfaketime
"""
# A lab reaches no mirror, so apt finds these packages in a repository on the machine's own disk.
_AVAILABLE = "iptables ipset conntrack socat containerd runc containernetworking-plugins haproxy bird2 ufw"
_REPOSITORY = "/srv/packages"
_OPTIONS = (
    "--variant=important",
    # An emulated processor needs a minute to unpack an initrd with all drivers.
    """--essential-hook=mkdir -p "$1/etc/initramfs-tools/conf.d" && cd "$1/etc/initramfs-tools" &&
    printf '%s\\n' MODULES=list RESUME=none > conf.d/small &&
    printf '%s\\n' virtio_pci virtio_blk ext4 crc32c_generic > modules""",
    f"""--customize-hook=mkdir -p "$1{_REPOSITORY}/partial" && APT_CONFIG="$MMDEBSTRAP_APT_CONFIG" \
    apt-get install --yes --download-only -o "Dir::Cache::archives=$1{_REPOSITORY}" {_AVAILABLE} &&
    chroot "$1" sh -c 'cd {_REPOSITORY} && apt-ftparchive packages . > Packages'""",
)
_REMOVED = ("etc/ssh/ssh_host_*", "var/lib/dbus/machine-id", "etc/apt/sources.list.d/*")
_FILES = {
    **base.LOGIN_FILES,
    "etc/apt/sources.list": f"deb [trusted=yes] file:{_REPOSITORY} ./\n",
    "etc/fstab": "/dev/vda / ext4 errors=remount-ro 0 1\n/swapfile none swap sw 0 0\n",
    # No name server: DNS queries must not leave this machine or wait for a timeout.
    "etc/systemd/resolved.conf": "[Resolve]\nFallbackDNS=\nLLMNR=no\nMulticastDNS=no\n",
}
_MASKED = ("e2scrub_reap.service", "apt-daily.timer", "apt-daily-upgrade.timer")
_SWAP_BYTES = 64 << 20


def ensure(cache: Path, release: str, progress: Callable[[str], None]) -> Path:
    """Build the image unless it exists, and return its root directory."""

    def build(rootfs: Path) -> None:
        progress(f"building the image of the virtual machines, Debian {release} (once, about two minutes)")
        base.bootstrap(rootfs, release, _INSTALLED.split(), *_OPTIONS)
        base.configure(rootfs, _REMOVED, _FILES)
        (rootfs / "etc/resolv.conf").unlink(missing_ok=True)
        (rootfs / "etc/resolv.conf").symlink_to("../run/systemd/resolve/stub-resolv.conf")
        # mkfs would turn zeros into holes, which swapon refuses.
        (rootfs / "swapfile").write_bytes(os.urandom(_SWAP_BYTES))
        (rootfs / "swapfile").chmod(0o600)
        do(["mkswap", str(rootfs / "swapfile")])
        do(["systemctl", f"--root={rootfs}", "--quiet", "enable", "systemd-networkd"])
        do(["systemctl", f"--root={rootfs}", "--quiet", "mask", *_MASKED])

    recipe = json.dumps([release, _INSTALLED, _OPTIONS, _REMOVED, _FILES, _MASKED, _SWAP_BYTES, base.USERS])
    return base.ensure_image(base.image_path(cache, recipe), build)
