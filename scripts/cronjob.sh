#!/bin/sh
# Run a job in the pod of a CronJob: pull the inventory, run scaler with the arguments, push what it changed.
# CHECKOUT: the inventory's directory, or that of its repository. FILES: what is linked into it.
# REPOSITORY, BRANCH: empty for an inventory that is not in git. GIT_SECRET: key and known_hosts, or username and password.
set -u
umask 077
job='' stopped=''
# As process 1, a shell ignores a signal that it has no trap for.
trap 'stopped=yes; [ -z "$job" ] || kill -TERM "$job"' TERM INT

export GIT_TERMINAL_PROMPT=0 GIT_SECRET="${GIT_SECRET:-/nonexistent}"
export GIT_AUTHOR_NAME="${GIT_AUTHOR_NAME:-scaler}" GIT_AUTHOR_EMAIL="${GIT_AUTHOR_EMAIL:-scaler@$(uname -n)}"
export GIT_COMMITTER_NAME="$GIT_AUTHOR_NAME" GIT_COMMITTER_EMAIL="$GIT_AUTHOR_EMAIL"
# shellcheck disable=SC2016 # git passes these to a shell
export GIT_SSH_COMMAND='ssh -i "$GIT_SECRET/key" -o UserKnownHostsFile="$GIT_SECRET/known_hosts" -o BatchMode=yes'
login='!f() { [ "$1" = get ] && for n in username password; do printf "%s=%s\n" $n "$(cat "$GIT_SECRET/$n")"; done; }; f'

git() {
    timeout 120 git -c credential.helper="$login" -c gc.autoDetach=false "$@"
}

fail() {
    printf 'error: %s\nnext:  %s\n' "$1" "$2" >&2
    return 1
}

clone() {
    rm -rf "$CHECKOUT.new" \
        && git clone --quiet --single-branch --branch="$BRANCH" -- "$REPOSITORY" "$CHECKOUT.new" \
        && mv -T "$CHECKOUT.new" "$CHECKOUT"
}

# Whatever is not committed while .git/updating exists is from git itself, in a pod that was killed.
pull() (
    [ -d "$CHECKOUT/.git" ] || clone || exit
    cd "$CHECKOUT" || exit
    find .git -name '*.lock' -delete
    if [ -e .git/updating ]; then
        git rebase --abort 2>/dev/null
        git reset --quiet --hard && git clean --quiet --force -d || exit
    fi
    git diff --quiet HEAD || git commit --quiet --all --message="Record the inventory after a job" || exit
    git remote set-url origin -- "$REPOSITORY" && git fetch --quiet --no-tags origin || exit
    touch .git/updating
    if ! git rebase --quiet --fork-point "origin/$BRANCH"; then
        git rebase --abort
        rescue="scaler-unmerged-$(git rev-parse --short HEAD)"
        git push --quiet origin "HEAD:refs/heads/$rescue" && git reset --quiet --hard "origin/$BRANCH" && rm .git/updating \
            && fail "the job's change of the inventory conflicts with $BRANCH" "merge the branch $rescue into it"
        exit 1
    fi
    rm .git/updating
)

push() {
    [ -z "$(git -C "$CHECKOUT" rev-list "origin/$BRANCH..HEAD")" ] \
        || git -C "$CHECKOUT" push --quiet origin "HEAD:refs/heads/$BRANCH" \
        || fail "the change of the inventory was not pushed" "allow the job to push to $BRANCH; its next run tries again"
}

# A file of the repository has precedence over that of the Secret.
link() {
    [ ! -d "$FILES" ] || (cd "$FILES" && find -L . -type f) | while IFS= read -r name; do
        [ -e "$CHECKOUT/$name" ] || { mkdir -p "$(dirname "$CHECKOUT/$name")" && ln -sf "$FILES/$name" "$CHECKOUT/$name"; }
    done
}

# Return 1 if the checkout is outdated, and 2 if only the push failed. Jobs share the checkout: it is left as it is while
# another one runs, and the last one that ends pushes for all.
update() {
    flock --exclusive --nonblock 9 || return 0
    result=0
    if [ -n "$REPOSITORY" ]; then
        [ ! -d "$CHECKOUT" ] || find "$CHECKOUT" -lname "$FILES/*" -delete
        if pull; then push || result=2; else result=1; fi
        [ -d "$CHECKOUT" ] || return 1
    fi
    link
    return "$result"
}

mkdir -p "$(dirname "$CHECKOUT")" || exit
exec 9>"$CHECKOUT.lock"
update
[ $? -ne 1 ] || fail "the inventory is not up to date, so the job did not run" "see the error above" || exit
flock --shared 9

[ -z "$stopped" ] || exit 10
scaler "$@" 9>&- &
job=$!
[ -z "$stopped" ] || kill -TERM "$job"
# A signal ends the wait, not the job: that finishes its step first.
while stopped=''; wait "$job"; status=$?; [ -n "$stopped" ] && [ "$status" -gt 128 ]; do :; done
job=''

# 31: not to run now. Nothing failed.
[ "$status" -ne 31 ] || status=0
update || [ "$status" -ne 0 ] || status=1
exit "$status"
