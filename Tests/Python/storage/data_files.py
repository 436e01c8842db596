"""Finds and damages the files of a stopped node."""


def stop(node):
    node.process.terminate()
    assert node.wait() == 0


def data(node):
    return f"raftoral-data/127.0.0.1-{node.port}"


def flip(path, offset):
    bytes_ = bytearray(path.read_bytes())
    bytes_[offset] ^= 0x10
    path.write_bytes(bytes_)
