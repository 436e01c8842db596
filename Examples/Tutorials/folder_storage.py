"""Keeps large payloads in a folder. The history gets only their file names."""

import asyncio
import hashlib
import uuid
from collections.abc import Sequence
from pathlib import Path

from temporalio.api.common.v1 import Payload
from temporalio.converter import StorageDriver, StorageDriverClaim


class FolderStorage(StorageDriver):
    def __init__(self, folder: str) -> None:
        self.folder = Path(folder)
        self.folder.mkdir(exist_ok=True)

    def name(self) -> str:
        return "folder"

    async def store(self, context: object, payloads: Sequence[Payload]) -> list[StorageDriverClaim]:
        return [await asyncio.to_thread(self.write, payload) for payload in payloads]

    async def retrieve(self, context: object, claims: Sequence[StorageDriverClaim]) -> list[Payload]:
        return [await asyncio.to_thread(self.read, claim) for claim in claims]

    def write(self, payload: Payload) -> StorageDriverClaim:
        data = payload.SerializeToString()
        name = hashlib.sha256(data).hexdigest()
        # The rename keeps readers from seeing a half-written file.
        draft = self.folder / f".{uuid.uuid4()}"
        draft.write_bytes(data)
        draft.replace(self.folder / name)
        return StorageDriverClaim({"file": name})

    def read(self, claim: StorageDriverClaim) -> Payload:
        return Payload.FromString((self.folder / Path(claim.claim_data["file"]).name).read_bytes())
