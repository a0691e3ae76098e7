#!/bin/sh
# Makes the images of examples/checkout as padded-checkout-*, with unused files that bring them to
# the size of the official ones: 600 MB and 20 000 files together.
set -eu
IMAGE_PREFIX=unpadded-checkout "$(dirname "$0")/../../examples/checkout/make-images.sh"
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

# Takes the image, and the megabytes and files that it is to have.
pad() {
    base=unpadded-checkout-$1
    container=$(docker create "$base" none)
    files=$(($3 - $(docker export "$container" | tar -t | wc -l)))
    docker rm "$container"
    bytes=$(($2 * 1000000 - $(docker image inspect --format '{{.Size}}' "$base")))
    for folder in $(seq $((files / 100))); do
        mkdir -p "$work/$1/$folder"
        head -c $((bytes / files * 100)) /dev/urandom | split -b $((bytes / files)) - "$work/$1/$folder/"
    done
    printf 'FROM %s\nCOPY . /opt/padding\n' "$base" >"$work/$1/Dockerfile"
    docker build --quiet --tag "padded-checkout-$1" "$work/$1"
    docker rmi "$base"
}

pad python 180 7000
pad postgres 320 9000
pad redis 100 4000
