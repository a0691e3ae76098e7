#!/bin/busybox sh
# shellcheck shell=sh
# The guest's first process. It mounts the disk, runs the command that `boot.sh` has left in the
# shared folder, stores the exit code there, and powers off.
set -e
/bin/busybox --install -s /bin
while read -r module; do
    insmod "/$module"
done </modules

mkdir -p /dev /disk
mount -t devtmpfs dev /dev
mount -t ext4 -o noinit_itable /dev/vda /disk
cd /disk
mkdir -p dev proc root run shared sys tmp var/tmp
chmod 1777 tmp var/tmp
mount --move /dev dev
mkdir dev/mqueue dev/pts dev/shm
mount -t mqueue mqueue dev/mqueue
mount -t devpts devpts dev/pts
mount -t tmpfs shm dev/shm
mount -t proc proc proc
mount -t sysfs sys sys
mount -t 9p -o trans=virtio,msize=512000 shared shared
ln -s /proc/self/fd dev/fd
ln -s fd/0 dev/stdin
ln -s fd/1 dev/stdout
ln -s fd/2 dev/stderr
ip link set lo up
hostname guest
cp /bin/busybox bin/busybox

# A process in a mere chroot may not create user namespaces. The pipe keeps programs from seeing a terminal.
export HOME=/root PATH=/usr/local/bin:/usr/bin:/usr/sbin
exec switch_root /disk /bin/sh -c '
    cd
    { bash /shared/command; echo $? >/shared/exit-code; } </dev/null 2>&1 | cat
    busybox poweroff -f -n'
