#!/bin/bash
# download.sh FOLDER: puts the programs of the Docker engine of Debian's stable release into FOLDER, unless that
# exists. The packages are only unpacked, and this machine's own lists of packages stay as they are.
set -euo pipefail
folder=$(realpath -m "$1")
[ ! -e "$folder" ] || exit 0
draft=$folder.draft
rm -rf "$draft"
mkdir -p "$draft"/{lists/partial,programs}
cd "$draft"

# shellcheck disable=SC2016
mirror=$(apt-get indextargets --format '$(REPO_URI)' 'Label: Debian' | sed -n 1p)
: "${mirror:?apt knows no mirror of Debian; this needs Debian, and apt-get update}"
echo "deb [target=Packages] $mirror stable main" >sources.list
options=(
    -qq -o "APT::Sandbox::User=$(id -un)" -o "Dir::State=$draft" -o Dir::State::status=/dev/null
    -o "Dir::Cache=$draft" -o "Dir::Etc::sourcelist=$draft/sources.list" -o Dir::Etc::sourceparts=-
)
apt-get "${options[@]}" update
apt-get "${options[@]}" download docker.io containerd
for package in *.deb; do
    dpkg-deb --extract "$package" root
done
mv root/usr/sbin/{dockerd,docker-proxy} root/usr/bin/{containerd,containerd-shim-runc-v2} programs
mv programs "$folder"
rm -rf "$draft"
