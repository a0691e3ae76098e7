"""Registers on ZooKeeper, one znode for each key."""

from typing import Any

from assize_client import Client, Fail, Operation, Settings, serve
from kazoo.client import KazooClient
from kazoo.exceptions import BadVersionError, NodeExistsError, NoNodeError

ANY_VERSION = -1


class ZooKeeper(Client):
    def __init__(self, settings: Settings) -> None:
        super().__init__(settings)
        self.root = f"/{settings.prefix}registers"
        self.zk = KazooClient(f"{settings.host}:{settings.port}")
        self.zk.start(settings.timeout / 2)

    def setup(self) -> None:
        self.zk.ensure_path(self.root)

    def invoke(self, operation: Operation) -> Any:
        path, data = f"{self.root}/{operation.key}", str(operation.value).encode()
        if operation.f == "read":
            return self.read(path)[0]
        if operation.f == "write":
            return self.write(path, data, ANY_VERSION)
        if operation.f != "cas":
            raise NotImplementedError("the workload must be `register` or `cas-register`")
        value, version = self.read(path)
        expected = None if operation.expected is None else str(operation.expected).encode()
        if value != expected:
            return False
        self.write(path, data, version)
        return True

    def read(self, path: str) -> tuple[bytes | None, int | None]:
        """The value and its version. The option `read` says how the server catches up first."""
        mode = self.settings.options["read"]
        if mode == "quorum":
            self.zk.set(self.root, b"")
        elif mode == "sync":
            self.zk.sync(path)
        elif mode != "local":
            raise NotImplementedError(f"`read` is `{mode}`, and must be `quorum`, `sync` or `local`")
        try:
            data, stat = self.zk.get(path)
        except NoNodeError:
            return None, None
        return data, stat.version

    def write(self, path: str, data: bytes, version: int | None) -> None:
        """Without a version it only creates. A lost connection or session leaves the outcome open."""
        try:
            if version is None:
                self.zk.create(path, data)
            else:
                self.zk.set(path, data, version)
        except NoNodeError as error:
            if version != ANY_VERSION:
                raise Fail(type(error).__name__) from error
            self.write(path, data, version=None)
        except (BadVersionError, NodeExistsError) as error:
            raise Fail("conflict") from error

    def close(self) -> None:
        self.zk.stop()
        self.zk.close()


serve(ZooKeeper)
