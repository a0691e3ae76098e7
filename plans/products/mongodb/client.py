"""Registers and sets on a MongoDB replica set, one document for each key."""

from typing import Any

import pymongo
from assize_client import Client, Fail, Operation, Settings, Unknown, serve
from pymongo.errors import PyMongoError, ServerSelectionTimeoutError
from pymongo.monitoring import CommandListener

REPLICA_SET = "assize"


class MongoDB(Client, CommandListener):  # type: ignore[misc, unused-ignore]
    def __init__(self, settings: Settings) -> None:
        """The plan's options are those of a connection string."""
        super().__init__(settings)
        limit = int(settings.timeout * 1000 / 3)
        limits = {"serverSelectionTimeoutMS": limit, "connectTimeoutMS": limit, "socketTimeoutMS": limit}
        options = {**limits, **settings.options, "event_listeners": [self]}
        self.mongo = pymongo.MongoClient(settings.peers, replicaSet=REPLICA_SET, **options)
        self.documents = self.mongo.assize[f"{settings.prefix}documents"]

    def setup(self) -> None:
        """Forms the replica set; the server's package has no shell to do so. Fails without a primary."""
        with pymongo.MongoClient(self.settings.host, self.settings.port, directConnection=True) as node:
            if "setName" not in node.admin.command("hello"):
                members = [{"_id": index, "host": peer} for index, peer in enumerate(self.settings.peers)]
                timing = {"electionTimeoutMillis": 2000, "heartbeatIntervalMillis": 500}
                node.admin.command("replSetInitiate", {"_id": REPLICA_SET, "members": members, "settings": timing})
        everywhere = pymongo.WriteConcern(w=len(self.settings.peers))
        self.documents.with_options(write_concern=everywhere).insert_one({})

    def invoke(self, operation: Operation) -> Any:
        try:
            return self.perform(operation)
        except ServerSelectionTimeoutError as error:
            # If a retry finds no primary, the driver raises the error of the first attempt instead.
            raise Fail("no-leader") from error
        except PyMongoError as error:
            # After a write concern error or a step-down, the write may yet be replicated. The
            # driver finds the new primary by itself.
            raise Unknown(type(error).__name__) from error

    def perform(self, operation: Operation) -> Any:
        key, change = {"_id": operation.key}, {"value": operation.value}
        if operation.f == "read":
            return (self.documents.find_one(key) or {}).get("value")
        if operation.f not in ("write", "add"):
            raise NotImplementedError("the workload must be `register`, `set` or `set-full`")
        self.documents.update_one(key, {"$set" if operation.f == "write" else "$push": change}, upsert=True)
        return None

    def started(self, event: Any) -> None:
        """The driver chooses the node, and tells its listeners at each stage of a command."""
        self.answered_by = "{}:{}".format(*event.connection_id)

    succeeded = failed = started

    def close(self) -> None:
        self.mongo.close()


serve(MongoDB)
