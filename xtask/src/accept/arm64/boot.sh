#!/bin/bash
# Runs a line of bash in the guest that `prepare.sh` has made, and ends with its exit code:
#
#     boot.sh FOLDER SHARED_FOLDER COMMAND
#
# The guest has no network. It sees SHARED_FOLDER as /shared, and all its other writes are dropped.
set -euo pipefail
folder=$1
shared=$2
printf '%s\n' "$3" >"$shared/command"
rm -f "$shared/exit-code"

options=(
    -machine virt -m 4G -nodefaults -nic none -display none -serial stdio -no-reboot
    # The standard algorithm for signing pointers, and the scalable vectors, are slow to emulate.
    -cpu 'max,pauth-impdef=on,sve=off,sme=off'
    # Each instruction takes a nanosecond of the guest's time, however slow or busy this machine is.
    # The tracer's watchdog and the real runs of the differential tests depend on such a speed.
    -icount shift=0
    -kernel "$folder/kernel/vmlinuz" -initrd "$folder/kernel/initramfs"
    -append 'console=ttyAMA0 quiet panic=-1 mitigations=off init_on_alloc=0 cryptomgr.notests'
    -drive "file=$folder/disk/root.ext4,format=raw,if=virtio,snapshot=on"
    -virtfs "local,path=$shared,mount_tag=shared,security_model=none"
)
# sed passes whole lines on, so that several guests can share a terminal.
LD_LIBRARY_PATH=$folder/tools/lib/$(uname -m)-linux-gnu \
    timeout --foreground 1h "$folder/tools/bin/qemu-system-aarch64" "${options[@]}" </dev/null |
    sed --unbuffered 's/\r$//'
code=$(cat "$shared/exit-code")
exit "$code"
