#!/bin/bash
# Runs assize in the container, with `runs/` on the volume, and copies the results back at the end.
#
# A run folder holds the nodes' disks, which need a Linux file system. The project's folder may be
# shared from macOS or Windows. So assize gets a copy of `runs/`, mounted at the same path.
set -euo pipefail

# The image points HOME at the volume, which several users may share.
export HOME=$HOME/$UID
project=$HOME/projects/$(pwd | sha256sum | head --bytes=16)
copy=$project/runs
# The files that the copy had before assize started. It exists until the results are copied back.
initial_files=$project/initial-files

main() {
    [ "$(findmnt --noheadings --output TARGET --target .)" != / ] ||
        fail "the project is not mounted; add \`--volume \"\$PWD:\$PWD\" --workdir \"\$PWD\"\`"
    [ -w . ] || fail "the user $UID cannot write to \`$PWD\`; add \`--user \"\$(id -u):\$(id -g)\"\`"
    # Without namespaces, assize names the missing option.
    in_mount_namespace true 2>/dev/null || assize try-virtual /tmp/probe

    (umask 077 && mkdir --parents "$copy")
    exec 9>"$project/lock"
    flock --nonblock 9 || fail "another container of assize is at work in \`$PWD\`; wait for it, or stop it"
    mkdir --parents runs
    if [ -e "$initial_files" ]; then
        echo "copying the results of a container that was killed to \`runs\`" >&2
        remove_secrets
        copy_back
    fi
    copy_files --delete runs/ "$copy"
    list_files >"$initial_files.new"
    mv "$initial_files.new" "$initial_files"

    # assize gets these signals too, and writes its report before it exits.
    trap : HUP INT TERM
    local status=0
    run_assize "$@" 9>&- || status=$?
    copy_back
    rmdir runs 2>/dev/null || true
    exit "$status"
}

# assize does not inherit the capabilities that the mount needs.
run_assize() {
    # shellcheck disable=SC2016
    local script='mount --bind "$0" runs && exec setpriv --inh-caps=-all --ambient-caps=-all assize "$@"'
    in_mount_namespace sh -c "$script" "$copy" "$@"
}

in_mount_namespace() {
    unshare --map-current-user --keep-caps --mount "$@"
}

# A run that ends removes the secrets of its Compose services. assize does not do that for another
# container's runs, because it cannot tell whether they are still going on.
remove_secrets() {
    chmod --recursive u+rX "$copy"
    find "$copy" -regex '.*/nodes/[^/]*/data/generated' -newer "$initial_files" -prune -exec rm -rf {} +
}

# Removes only what assize has removed, and keeps what the user has added or edited meanwhile.
copy_back() {
    chmod --recursive u+rX "$copy"
    # Not in the pipeline, where an incomplete list would remove too much.
    list_files >"$project/final-files"
    comm --zero-terminated -23 "$initial_files" "$project/final-files" | (cd runs && xargs --null rm -rf --)
    copy_files --update "$copy/" runs
    rm "$initial_files"
}

copy_files() {
    rsync --quiet --recursive --links --perms --times --sparse "$@" ||
        fail "\`runs\` cannot be copied to or from the volume; correct the error above, and run any command again"
}

list_files() {
    find "$copy" -mindepth 1 -printf '%P\0' | sort --zero-terminated
}

fail() {
    echo "error: $1" >&2
    exit 69
}

main "$@"
