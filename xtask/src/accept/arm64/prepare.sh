#!/bin/bash
# Makes an ARM64 guest from the packages of this machine's Debian release and its backports:
#
#     prepare.sh FOLDER [KERNEL_PACKAGE]
#
# Packages are only unpacked, so this needs neither root nor emulation. Each part is a folder in
# FOLDER, and is made unless it exists.
set -euo pipefail
PATH=$PATH:/usr/sbin
umask 022

scripts=$(dirname "$(realpath "$0")")
folder=$(realpath -m "$1")
release=$(sed -n 's/^VERSION_CODENAME=//p' /etc/os-release)
kernel_package=${2:-linux-image-arm64/$release-backports}
host_architecture=$(dpkg --print-architecture)

guest_packages=(
    bash coreutils dash findutils grep hostname libc-bin netbase sed util-linux
    gcc libc6-dev python3
    docker-compose etcd-server python3-redis redis-server
)
modules=(virtio_pci virtio_blk crc32c_generic ext4 overlay veth 9pnet_virtio 9p)

# download ARCHITECTURE STATUS_FILE ARGUMENT...: puts packages into `archives`, with those of their
# dependencies that dpkg's STATUS_FILE does not list. This machine's own lists stay as they are.
download() {
    local state=$folder/apt/$1 mirror
    local options=(
        -qq -o "APT::Architecture=$1" -o "APT::Architectures=$1" -o "APT::Sandbox::User=$(id -un)"
        -o "Dir::State=$state" -o "Dir::State::status=$2" -o "Dir::Cache=$PWD" -o Debug::NoLocking=true
        -o "Dir::Etc::sourcelist=$state/sources.list" -o Dir::Etc::sourceparts=-
    )
    # shellcheck disable=SC2016
    mirror=$(apt-get indextargets --format '$(REPO_URI)' 'Label: Debian' "Codename: $release" | sed -n 1p)
    : "${mirror:?apt knows no mirror of Debian; this needs Debian, and apt-get update}"
    mkdir -p "$state/lists/partial" archives/partial
    printf 'deb [target=Packages] %s %s main\n' "$mirror" "$release" "$mirror" "$release-backports" >"$state/sources.list"
    apt-get "${options[@]}" update
    apt-get "${options[@]}" install --download-only --no-install-recommends --reinstall "${@:3}"
}

# unpack FOLDER FILE...
unpack() {
    local name package
    for name in bin lib sbin; do
        mkdir -p "$1/usr/$name"
        ln -sfn "usr/$name" "$1/$name"
    done
    for package in "${@:2}"; do
        dpkg-deb --fsys-tarfile "$package" |
            tar -x -C "$1" --keep-directory-symlink --exclude=./usr/share/{doc,locale,man}
    done
}

# Runs a program of the part `tools`.
tool() {
    LD_LIBRARY_PATH=$folder/tools/lib/$(uname -m)-linux-gnu "$folder/tools/bin/$1" "${@:2}"
}

make_tools() {
    download "$host_architecture" /var/lib/dpkg/status -t "$release-backports" qemu-system-arm cpio kmod
    unpack result archives/*.deb
    # The package's own links are absolute.
    ln -s kmod result/bin/depmod
    ln -s kmod result/bin/modprobe
}

# The kernel, and an initramfs with `init.sh` and the modules that it loads.
make_kernel() {
    local version module
    download arm64 /dev/null -t "$release-backports" "$kernel_package" busybox-static
    unpack linux archives/linux-*.deb
    unpack initramfs archives/busybox-static_*.deb
    version=$(ls linux/lib/modules)
    # depmod would decompress thousands of drivers.
    find "linux/lib/modules/$version/kernel/drivers" -type f ! -name 'virtio*' ! -name 'veth.*' -delete
    tool depmod --basedir linux "$version"
    tool modprobe --dirname linux --set-version "$version" --show-depends --all "${modules[@]}" >dependencies
    awk '$1 == "insmod" && !seen[$2]++ { print $2 }' dependencies | while read -r module; do
        xz --decompress --force --stdout "$module" >"initramfs/$(basename "$module" .xz)"
        basename "$module" .xz >>initramfs/modules
    done
    cp "$scripts/init.sh" initramfs/init
    (cd initramfs && find . | tool cpio --quiet --create --format=newc --owner=0:0) >result/initramfs
    mv "linux/boot/vmlinuz-$version" result/vmlinuz
}

make_disk() {
    download arm64 /dev/null "${guest_packages[@]}"
    unpack root archives/*.deb
    # What the packages' scripts would do.
    ln -s gcc root/usr/bin/cc
    echo 'root:x:0:0::/root:/bin/sh' >root/etc/passwd
    echo 'root:x:0:' >root/etc/group
    echo '127.0.0.1 localhost' >root/etc/hosts
    cp root/usr/share/libc-bin/nsswitch.conf root/etc
    /usr/bin/python3 -m compileall -q -s root -p / -e root root/usr/lib/python3*
    archive_etcd_image root/etcd-local.tar
    mke2fs -q -t ext4 -d root result/root.ext4 8G
}

# Writes the image of `examples/compose` as `docker save` would.
archive_etcd_image() {
    local digest
    mkdir image
    tar -C root -chf image/layer.tar usr/bin/etcd lib/ld-linux-aarch64.so.1 lib/aarch64-linux-gnu/lib{c.so.6,resolv.so.2}
    digest=$(sha256sum image/layer.tar | cut -d ' ' -f 1)
    cat >image/config.json <<END
{
  "architecture": "arm64",
  "os": "linux",
  "config": { "Env": ["PATH=/usr/bin"] },
  "rootfs": { "type": "layers", "diff_ids": ["sha256:$digest"] }
}
END
    echo '[{ "Config": "config.json", "RepoTags": ["etcd-local:latest"], "Layers": ["layer.tar"] }]' >image/manifest.json
    tar -C image -cf "$1" manifest.json config.json layer.tar
}

for part in tools kernel disk; do
    [ -e "$folder/$part" ] && continue
    echo "making $folder/$part"
    rm -rf "$folder/draft"
    mkdir -p "$folder/draft/result"
    (cd "$folder/draft"; "make_$part")
    mv "$folder/draft/result" "$folder/$part"
    rm -rf "$folder/draft"
done
