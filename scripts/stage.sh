#!/usr/bin/env bash
# Run a stage of the tests, and print its time: scripts/stage.sh NAME COMMAND…
# If STAGE_TIMES names a file, that line is also appended to it.
set -uo pipefail

name=$1
shift

echo "== $name"
env -u STAGE_TIMES "$@"
status=$?
[ "$status" = 0 ] || name+=" FAILED"
printf '== %3d min %02d s  %s\n' $((SECONDS / 60)) $((SECONDS % 60)) "$name" | tee -a "${STAGE_TIMES:-/dev/null}"
exit "$status"
