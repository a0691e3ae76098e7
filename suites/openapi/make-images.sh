#!/bin/sh
# Makes the images bench-fastapi, bench-kinto and bench-gitea from PyPI and conda-forge.
# Needs pip, micromamba and git.
# PostgreSQL's image comes from examples/checkout/make-images.sh.
set -eu
import=$(dirname "$0")/../../examples/compose/import-image.sh
libraries=/lib/$(uname -m)-linux-gnu
programs=$(mktemp -d)
trap 'rm -rf "$programs"' EXIT
micromamba create --quiet --yes --no-deps --prefix "$programs/gitea" --channel conda-forge gitea=1.25.5
export PATH="/usr/bin:/bin:$PATH"

# python_image IMAGE PACKAGE...
python_image() {
    image=$1
    shift
    python3 -m pip install --quiet --target "$programs/$image" "$@"
    "$import" "$image" python3 /bin/sh "$(python3 -c 'import os; print(os.path.dirname(os.__file__))')" \
        "$libraries/libgcc_s.so.1" "$libraries/librt.so.1" "$libraries/libstdc++.so.6" \
        "$libraries/libpthread.so.0" "$libraries/libdl.so.2"
    docker build --quiet --tag "$image" --file - "$programs/$image" <<EOF
FROM $image
COPY . /packages
ENV PYTHONPATH=/packages:/app OTEL_SDK_DISABLED=true
EOF
}
python_image bench-fastapi fastapi==0.170.1 uvicorn==0.58.0 psycopg2-binary==2.9.13
python_image bench-kinto 'kinto[postgresql]==26.5.0'

"$import" bench-gitea git bash cp mkdir /bin/sh "$libraries/libresolv.so.2" \
    "$libraries/libpthread.so.0" "$libraries/libdl.so.2"
docker build --quiet --tag bench-gitea --file - "$programs/gitea/bin" <<EOF
FROM bench-gitea
COPY gitea /usr/bin/
RUN echo git:x:1000:1000::/data:/bin/sh >/etc/passwd && mkdir -p -m 1777 /data /tmp
USER git
ENV GITEA_WORK_DIR=/data
EOF
