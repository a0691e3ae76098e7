"""Runs a user's script: as a client if it gets a client's arguments, and else as the model."""

import os
import sys


def main() -> None:
    path = sys.argv.pop(1)
    # Whatever the script prints must not be taken for a reply.
    replies = os.fdopen(os.dup(sys.stdout.fileno()), "w")
    os.dup2(sys.stderr.fileno(), sys.stdout.fileno())
    sys.stdout = sys.stderr
    # Each half is imported only where it is needed, because every client process pays for it.
    if len(sys.argv) > 1:
        from assize_model._serve_client import serve_client

        serve_client(path, replies)
    else:
        from assize_model._serve_model import serve_model

        serve_model(path, replies)


main()
