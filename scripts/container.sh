#!/bin/sh
# Run scaler in a container, as any user.
set -eu
if [ ! -w "${HOME:=/}" ]; then
    # Ansible and kubectl need a home directory. Journals and locks must not be lost with the container.
    export SCALER_STATE_DIR="${SCALER_STATE_DIR:-/state}"
    HOME=$(mktemp -d)
fi
export HOME
if ! getent passwd "$(id -u)" >/dev/null; then
    # ssh refuses to run for a user who is not in passwd.
    NSS_WRAPPER_PASSWD=$(mktemp) NSS_WRAPPER_GROUP=/etc/group
    export NSS_WRAPPER_PASSWD NSS_WRAPPER_GROUP LD_PRELOAD=libnss_wrapper.so
    { cat /etc/passwd; echo "${USER:-scaler}:x:$(id -u):$(id -g)::$HOME:/bin/sh"; } >"$NSS_WRAPPER_PASSWD"
fi
if [ "${1:-}" = --cronjob ]; then
    shift
    exec scaler-cronjob "$@"
fi
exec scaler "$@"
