#!/usr/bin/env bash
# Make a virtual environment with scaler, its tools and their exact versions: scripts/install.sh DIRECTORY PYTHON
set -euo pipefail

directory=$1
python=$2
pip=("$directory/bin/pip" --quiet --disable-pip-version-check)

fail() {
    echo "error: $1" >&2
    exit 1
}

"$python" -c 'import sys; sys.exit(sys.version_info < (3, 15))' ||
    fail "scaler needs Python 3.15 or newer; name one, like: make demo PYTHON=python3.15"
"$python" -c 'import shutil, sys; sys.exit(shutil.disk_usage(".").free < 2e9)' ||
    fail "$PWD has less than 2 GB free, which the Python packages need"

# Without python3-venv, Debian and Ubuntu cannot put pip into the environment. Its wheel can be had without root.
"$python" -m venv "$directory" >/dev/null 2>&1 || {
    "$python" -m venv --without-pip "$directory"
    scratch=$(mktemp -d)
    trap 'rm -rf "$scratch"' EXIT
    apt=(apt-get -qq -o "Dir::State::lists=$scratch" -o "Dir::Cache=$scratch" -o APT::Sandbox::User=root)
    (cd "$scratch" && mkdir partial && { "${apt[@]}" update; "${apt[@]}" download python3-pip-whl; } && dpkg-deb -x ./*.deb .) ||
        fail "$python has no pip; install the package python3-venv"
    wheel=$(echo "$scratch"/usr/share/python-wheels/pip-*.whl)
    "$directory/bin/python" "$wheel/pip" --quiet install --no-index "$wheel"
}

# uv needs seconds for what takes pip two minutes. It does not know pip's settings: if it finds no packages, pip goes on.
# Most of what the SDKs have is never imported, so nothing is compiled before it is used.
"${pip[@]}" install --require-hashes --requirement <(sed -n '/^uv==/,/# via/p' requirements.txt)
index=$("$directory/bin/pip" config get global.index-url 2>/dev/null || true)
"$directory/bin/uv" pip install --quiet --python "$directory/bin/python" ${index:+--default-index "$index"} \
    --require-hashes --requirement requirements.txt ||
    "${pip[@]}" install --no-compile --require-hashes --requirement requirements.txt
"${pip[@]}" install --no-index --no-deps --no-build-isolation --editable .
