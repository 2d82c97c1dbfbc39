#!/usr/bin/env bash
# Print the path of a release of Python, which is installed first if the machine lacks it: scripts/python.sh RELEASE UV
set -euo pipefail

release=$1
uv=$2
prefix=$PWD/cache/python-$release

if command -v micromamba >/dev/null; then
    [ -x "$prefix/bin/python" ] ||
        micromamba create --yes --quiet --override-channels -c conda-forge --prefix "$prefix" "python=$release" >&2
    echo "$prefix/bin/python"
else
    "$uv" python find --system "$release" 2>/dev/null || {
        "$uv" python install --quiet --no-bin "$release"
        "$uv" python find --system "$release"
    }
fi
