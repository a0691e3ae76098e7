#!/bin/sh
# Makes the image example-nginx without a registry, from Debian's package nginx.
set -eu
export PATH="$PATH:/usr/sbin"
image=${NGINX_IMAGE:-example-nginx}
"$(dirname "$0")/../compose/import-image.sh" "$image" nginx /bin/sh mkdir
docker build --quiet --network none --tag "$image" - <<EOF
FROM $image
RUN mkdir -p /var/lib/nginx && echo nobody:x:65534:65534::/: > /etc/passwd && echo nogroup:x:65534: > /etc/group
EOF
