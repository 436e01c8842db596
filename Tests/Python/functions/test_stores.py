"""The stores of large values, the examples of their page, and the bounds of transfers."""

import asyncio
import errno
import os
import stat
import threading
from types import SimpleNamespace

import fsspec
import pytest
import raftoral
from raftoral import _values as values
from raftoral._wire import transfers
from raftoral._wire.references import OBJECT_BYTE_COUNT_MAX, Reference, new_name
from raftoral._wire.stores import open_store
from raftoral._worker import cache, large_values

from backups.object_stores import REGION, Moto, with_variables
from functions.programs import output
from functions.sites import PYTHON, needs_raftoral, node_command
from support.reference_data import REPOSITORY


@needs_raftoral
def test_the_example_of_python_works_with_s3_and_two_permissions(address, tmp_path):
    with Moto(tmp_path) as moto:
        url = moto.bucket() + "/values"
        variables = moto.variables | moto.user(["s3:PutObject", "s3:GetObject"])
        variables |= {"RAFTORAL_ADDRESS": address, "AWS_DEFAULT_REGION": REGION, "no_proxy": "*"}
        code = f"import asyncio; from guide.large_values import main; asyncio.run(main({url!r}))"
        assert output(REPOSITORY / "Examples/Functions", *with_variables(variables), *PYTHON, "-c", code) == "3000000\n"
        assert len(moto.keys(url)) >= 2


@needs_raftoral
def test_the_example_and_the_bounds_of_typescript(address, tmp_path):
    output(tmp_path, "env", f"RAFTORAL_ADDRESS={address}", *node_command(), REPOSITORY / "Tests/TypeScript/stores.test.js")


@pytest.mark.parametrize("scheme", ["", "file://", "dir::file://", "simplecache::file://", "filecache::dir::file://"])
def test_a_folder_syncs_an_object_with_its_path_and_never_overwrites_it(tmp_path, monkeypatch, scheme):
    synced, store, name = [], open_store(f"{scheme}{tmp_path}"), new_name()
    monkeypatch.setattr(os, "fsync", lambda descriptor: synced.append(os.fstat(descriptor).st_ino))
    store.put(name, b"first")
    assert synced == [path.stat().st_ino for path in (tmp_path / name, (tmp_path / name).parent, tmp_path)]
    with pytest.raises(FileExistsError):
        store.put(name, b"second")
    assert store.get(name, 4) == b"firs"


def test_only_a_folder_may_be_unable_to_sync(tmp_path, monkeypatch):
    def put(is_failing, code):
        def sync(descriptor):
            if is_failing(os.fstat(descriptor).st_mode):
                raise OSError(code, "no sync")

        monkeypatch.setattr(os, "fsync", sync)
        open_store(tmp_path).put(new_name(), b"data")

    put(stat.S_ISDIR, errno.EINVAL)
    for failure in (stat.S_ISDIR, errno.EIO), (stat.S_ISREG, errno.EINVAL):
        with pytest.raises(OSError, match="no sync"):
            put(*failure)


def put_by_typescript(folder, name):
    code = "require(process.argv[1]).openStore('.').put(process.argv[2], Buffer.of(1))"
    output(folder, *node_command(), "-e", code, REPOSITORY / "SDKs/TypeScript/dist/wire/stores", name)


@pytest.mark.parametrize("put", [lambda folder, name: open_store(folder).put(name, b"1"), put_by_typescript], ids=["python", "typescript"])
def test_the_users_of_a_folder_share_its_objects_and_nobody_else_reads_them(tmp_path, put):
    owners = (61001, 61000) if os.getuid() == 0 else (os.getuid(), os.getgroups()[-1])
    for mode, object_mode, has_day in (0o2775, 0o660, False), (0o770, 0o660, True), (0o755, 0o640, False):
        (folder := tmp_path / str(mode)).mkdir()
        os.chown(folder, *owners)
        folder.chmod(mode)
        path = folder / (name := new_name())
        if has_day:
            path.parent.mkdir(0o700)
        put(folder, name)
        seen = [(one.st_uid, one.st_gid, stat.S_IMODE(one.st_mode)) for one in (path.parent.stat(), path.stat())]
        assert seen == [(*owners, mode), (*owners, object_mode)]


def test_a_link_in_the_place_of_a_day_is_not_followed(tmp_path):
    (private := tmp_path / "private").mkdir(0o700)
    (tmp_path / (name := new_name())).parent.symlink_to(private)
    tmp_path.chmod(0o770)
    with pytest.raises(NotADirectoryError):
        open_store(tmp_path).put(name, b"1")
    assert stat.S_IMODE(private.stat().st_mode) == 0o700


def test_a_store_that_cannot_make_objects_durable_is_refused():
    for wrong in "memory://values", "simplecache::memory://values", fsspec.get_mapper("dir::memory://values"):
        with pytest.raises(raftoral.UsageError, match="memory:// cannot confirm that an object is durable"):
            open_store(wrong)


def test_a_wrong_store_is_refused(tmp_path):
    for wrong in "", tmp_path / "unmounted", "unknown://127.0.0.1/values", {}:
        with pytest.raises(raftoral.UsageError, match="store"):
            open_store(wrong)


def test_hanging_transfers_are_given_up_and_their_threads_are_bounded(monkeypatch):
    monkeypatch.setattr(transfers, "TRANSFER_SECONDS", 0.01)
    gate, former = threading.Event(), set(threading.enumerate())

    async def hang():
        own = transfers.Transfers(None, None)
        return await asyncio.gather(*(own.retry("upload", 0, 0, gate.wait) for _ in range(100)), return_exceptions=True)

    try:
        assert {error.code for error in asyncio.run(hang())} == {"UNAVAILABLE"}
        assert sum(one.name == "raftoral-store" for one in set(threading.enumerate()) - former) <= 64
    finally:
        gate.set()


def test_a_message_with_too_many_bytes_is_refused_before_any_download():
    packed = values.pack()
    packed.payloads.extend([Reference(new_name(), OBJECT_BYTE_COUNT_MAX, "").payload()] * 5)
    with pytest.raises(raftoral.UsageError, match="send less"):
        asyncio.run(transfers.Transfers(None, None).resolve(packed, 0))


def test_an_eighth_of_large_values_counts_toward_the_budget():
    runs = cache.Cache(10, 64 << 20, 1)
    for name, size, left in ("a", 0, "a"), ("b", 300, "ab"), ("c", 200, "abc"), ("d", 100, "cd"), ("e", 600, "e"), ("f", 0, "f"):
        runs.put(name, cache.Entry(SimpleNamespace(evict=lambda: None, is_copy=True, hold_count=0), large_byte_count=size << 20))
        assert "".join(runs.entries) == left


def test_a_worker_bounds_its_downloads_and_what_it_keeps():
    large = large_values.LargeValues(SimpleNamespace(channel=SimpleNamespace(loop=SimpleNamespace(time=lambda: 0))))

    async def load(name, size):
        with large.keeping(name) as done:
            async with large.room(size << 20):
                loading = large.loading_byte_count >> 20
                await asyncio.sleep(0)
                done.objects[Reference(name, size << 20, "")] = b""
        return loading

    async def burst():
        return await asyncio.gather(*map(load, "abcd", [100, 100, 400, 100]))

    assert asyncio.run(burst()) == [100, 200, 400, 100] and list(large.kept) == ["c", "d"]
    large.expire(large_values.KEPT_SECONDS + 1)
    assert not large.kept
