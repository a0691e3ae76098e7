#!/bin/sh
# Drafts plans for a FastAPI service and for Gitea in a new FOLDER, and runs them. Run `make-images.sh` first.
#
#     run.sh FOLDER [OPTIONS OF `assize suite`]
set -eu
mkdir "$1"
cp "$(dirname "$0")"/* "$1"
cd "$1"
shift

docker run --rm --network none --volume "$PWD/notes.py:/app/notes.py:ro" bench-fastapi \
    python3 -c 'import json, notes; print(json.dumps(notes.app.openapi()))' >fastapi.json
docker run --rm --network none bench-gitea gitea embedded view templates/swagger/v1_json.tmpl >gitea.json

for application in fastapi gitea; do
    assize new system "$application" --from "$application.yaml" --openapi "$application.json"
done
API_TOKEN=$(printf ann:only-for-tests | base64) assize suite suite.toml "$@"
