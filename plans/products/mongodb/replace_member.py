"""Removes a member from its replica set, and adds a new one at its address: `replace_member.py MEMBER OTHER...`.

The new member has no vote until its initial sync is complete.
"""

import sys
import time

import pymongo
from pymongo.errors import PyMongoError


def replace(host: str, others: list[str]) -> None:
    with pymongo.MongoClient(others, replicaSet="assize", timeoutMS=5000) as mongo:
        config = mongo.admin.command("replSetGetConfig")["config"]
        remaining = [member for member in config["members"] if member["host"] != host]
        new_id = max(member["_id"] for member in config["members"]) + 1
        # One reconfiguration may add or remove only one voter.
        for members in (remaining, [*remaining, {"_id": new_id, "host": host}]):
            config.update(members=members, version=config["version"] + 1)
            mongo.admin.command("replSetReconfig", config)


while True:
    try:
        replace(sys.argv[1], sys.argv[2:])
        break
    except PyMongoError as error:
        print("the member is not replaced yet:", error, flush=True)
        time.sleep(1)
