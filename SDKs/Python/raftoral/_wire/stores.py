"""Where large values are kept: a folder, or a file system of fsspec. All methods block."""

import importlib
import os
from pathlib import Path
from typing import Any, Protocol

from .._errors import UsageError


class Mapper(Protocol):
    """What `fsspec.get_mapper` returns."""

    fs: Any
    root: str


Location = str | os.PathLike[str] | Mapper


def _sync(folder: Path) -> None:
    # Windows cannot open a folder.
    if os.name == "posix":
        descriptor = os.open(folder, os.O_RDONLY)
        try:
            os.fsync(descriptor)
        finally:
            os.close(descriptor)


class Folder:
    """The local file system of fsspec does not sync its files, so a power failure could leave a reference without its object."""

    def __init__(self, root: str | os.PathLike[str]) -> None:
        self.root = Path(root).expanduser().absolute()
        # To create it would hide a volume that is not mounted.
        if not self.root.is_dir():
            raise UsageError(f"the store {self.root} is not a folder: create or mount it")

    def put(self, name: str, data: bytes) -> None:
        path = self.root / name
        path.parent.mkdir(exist_ok=True)
        with path.open("xb") as file:
            try:
                file.write(data)
                file.flush()
                os.fsync(file.fileno())
                _sync(path.parent)
                _sync(self.root)
            except OSError:
                path.unlink()
                raise

    def get(self, name: str, byte_count_max: int) -> bytes:
        with (self.root / name).open("rb") as file:
            return file.read(byte_count_max)


class Remote:
    def __init__(self, files: Any, root: str) -> None:
        self.kind, self.arguments, self.options = type(files), files.storage_args, files.storage_options
        self.known, self.process_id, self.root = files, os.getpid(), root.rstrip("/")

    @property
    def files(self) -> Any:
        # The asynchronous file systems of fsspec refuse to work after a fork.
        if self.process_id != os.getpid():
            self.known, self.process_id = self.kind(*self.arguments, **self.options), os.getpid()
        return self.known

    def put(self, name: str, data: bytes) -> None:
        path = f"{self.root}/{name}"
        # The asynchronous ones are object stores. They have no folders, and would try to create the bucket.
        if not self.files.async_impl:
            self.files.makedirs(path.rpartition("/")[0], exist_ok=True)
        self.files.pipe_file(path, data)

    def get(self, name: str, byte_count_max: int) -> bytes:
        return bytes(self.files.cat_file(f"{self.root}/{name}", start=0, end=byte_count_max))


def open_store(location: Location) -> Folder | Remote:
    if isinstance(location, str) and not location:
        raise UsageError("the option `store` is empty: give a folder or a URL, or leave it out")
    if isinstance(location, str) and "://" in location:
        try:
            files, root = importlib.import_module("fsspec").url_to_fs(location)
        except (ImportError, ValueError) as error:
            raise UsageError(
                f"cannot open a store at {location.partition('://')[0]}://: {error}. "
                "Install raftoral[store] and the package for that protocol, such as s3fs"
            ) from None
    elif isinstance(location, str | os.PathLike):
        return Folder(location)
    elif hasattr(location, "fs") and hasattr(location, "root"):
        files, root = location.fs, location.root
    else:
        raise UsageError(f"a {type(location).__name__} is not a store: give a folder, a URL, or the result of fsspec.get_mapper")
    return Folder(root) if type(files).__name__ == "LocalFileSystem" else Remote(files, root)
