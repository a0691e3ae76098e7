#!/bin/sh
# Makes the images recordings-oscar and recordings-caluma from PyPI, and recordings-postgres from
# Debian's package postgresql. PYTHON names a Python 3.13 with pip, such as conda-forge's.
set -eu
here=$(dirname "$0")
import=$here/../../examples/compose/import-image.sh
python=$(realpath "$(command -v "${PYTHON:-python3.13}")")
stdlib=$("$python" -c 'import os; print(os.path.dirname(os.__file__))')
postgres=$(dirname "$(printf '%s\n' /usr/lib/postgresql/*/bin/initdb | sort -V | tail -n 1)")
libraries=/lib/$(uname -m)-linux-gnu
packages=$(mktemp -d)
trap 'rm -rf "$packages"' EXIT
export PATH="$postgres:/usr/bin:/bin:$PATH"

# Unlike checkout-postgres, this image has UTF-8, and hstore for Caluma.
"$import" recordings-postgres postgres initdb pg_isready /bin/sh chown mkdir rm setpriv \
    "$postgres/../lib/dict_snowball.so" "$postgres/../lib/plpgsql.so" "$postgres/../lib/hstore.so" \
    /usr/share/postgresql /usr/share/zoneinfo/UTC /usr/lib/locale/C.utf8
docker build --quiet --tag recordings-postgres --build-arg BASE=recordings-postgres \
    "$here/../../examples/checkout/postgres"

# import-image.sh cannot pack conda's Python, whose libraries have `..` in their paths.
linked=$(ldd "$python" "$stdlib"/lib-dynload/*.so /bin/mkdir | grep -o '[[:space:]]/[^ ]*')
# shellcheck disable=SC2086
realpath -s --relative-to / "$python" "$stdlib" $linked /bin/sh /bin/ln /bin/mkdir /usr/share/zoneinfo/UTC \
    "$libraries/libz.so.1" "$libraries/libresolv.so.2" "$libraries/librt.so.1" \
    "$libraries/libpthread.so.0" "$libraries/libdl.so.2" |
    sort -u | tar -C / --exclude site-packages -chf - -T - | docker import - recordings-python

for app in oscar caluma; do
    "$python" -m pip install --quiet --no-compile --target "$packages/$app" --requirement "$here/$app/requirements.txt"
    # Bytecode shortens each start. The excluded folders are large and unused.
    "$python" -W ignore -m compileall -q --invalidation-mode unchecked-hash -d /packages \
        -x 'faker/|phonenumbers/(geo|carrier)data|/tests/|SelfTest|contrib/gis/' "$packages/$app"
    docker build --quiet --tag "recordings-$app" --file - "$packages/$app" <<EOF
FROM recordings-python
RUN ln -s $python /bin/python && mkdir -p /tmp
ENV PYTHONPATH=/packages:/app PYTHONTZPATH=/usr/share/zoneinfo PYTHONUTF8=1 PYTHONUNBUFFERED=1
COPY . /packages
EOF
done
