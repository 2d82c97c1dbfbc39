---
prefetch_packages: [containerd]

_prefetch_install: >-
  for program in apt-get dnf yum zypper; do
  command -v $program >/dev/null && DEBIAN_FRONTEND=noninteractive exec $program install -y "$@"; done;
  echo "none of apt-get, dnf, yum and zypper is installed" >&2; exit 1
