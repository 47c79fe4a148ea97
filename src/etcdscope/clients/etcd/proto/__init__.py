"""etcd's messages and methods, from descriptors.binpb.

They are in a private pool, so that another etcd client may run in the same process, and no
generated code must match the installed protobuf. `scripts/compile_proto.py` creates the file.
"""

import functools
from pathlib import Path
from typing import Any, TypeAlias

from google.protobuf import descriptor_pb2, descriptor_pool, message_factory
from msgspec import Struct

# Created at run time, so a type checker cannot know the class.
Message: TypeAlias = Any


class Method(Struct, frozen=True):
    """One RPC. ``request`` and ``answer``: message classes.

    ``duplex``: the client may send more than one request.
    """

    service: str
    name: str
    request: Message
    answer: Message
    duplex: bool = False

    @property
    def path(self) -> str:
        """Return the HTTP/2 ``:path``."""
        return f"/etcdserverpb.{self.service}/{self.name}"


@functools.cache
def _pool() -> descriptor_pool.DescriptorPool:
    compiled = Path(__file__).with_name("descriptors.binpb").read_bytes()
    pool = descriptor_pool.DescriptorPool()
    for file in descriptor_pb2.FileDescriptorSet.FromString(compiled).file:
        pool.Add(file)
    return pool


@functools.cache
def message(name: str) -> Message:
    """Return a message class, such as ``StatusResponse``."""
    return message_factory.GetMessageClass(_pool().FindMessageTypeByName(f"etcdserverpb.{name}"))


@functools.cache
def method(service: str, name: str) -> Method:
    descriptor = _pool().FindServiceByName(f"etcdserverpb.{service}").methods_by_name[name]
    message_class = message_factory.GetMessageClass
    return Method(
        service,
        name,
        message_class(descriptor.input_type),
        message_class(descriptor.output_type),
        descriptor.client_streaming,
    )
