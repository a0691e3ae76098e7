#!/bin/sh
# Makes the images tasks-python and tasks-redis without a registry, from Debian's packages gunicorn,
# python3-celery, python3-flask, python3-redis and redis-server.
set -eu
import=$(dirname "$0")/../compose/import-image.sh
export PATH="/usr/bin:/bin:$PATH"

modules=$(python3 -c '
import celery.apps.worker, celery.bin.celery, flask, gunicorn.app.wsgiapp, kombu.transport.redis, os, sys
loaded = [module for name, module in list(sys.modules.items()) if "." not in name]
paths = [getattr(module, "__path__", None) or [getattr(module, "__file__", None) or ""] for module in loaded]
print(os.path.dirname(os.__file__), *(path for found in paths for path in found if "-packages/" in path))')
# shellcheck disable=SC2086
"$import" tasks-python python3 gunicorn /bin/sh $modules /usr/lib/python3/dist-packages/gunicorn-* \
    /usr/share/zoneinfo/UTC /usr/share/zoneinfo/*.*
"$import" tasks-redis redis-server /bin/sh
