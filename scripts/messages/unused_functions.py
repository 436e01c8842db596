"""Removes the functions that nothing calls from the output of protoc-c.

usage: python3 scripts/messages/unused_functions.py FOLDER

Generated Swift code encodes the messages, and an arena frees the decoded ones. So only their `init` and `unpack` stay. The router
dispatches calls by their paths, and needs no stubs of services.
"""

import re
import sys
from pathlib import Path

OF_MESSAGES = r"(?:size_t|void) +\w+__(?:get_packed_size|pack|pack_to_buffer|free_unpacked)\n"
OF_SERVICES = r"void \w+\(ProtobufCService \*service,"
# A declaration, or a definition up to the brace that closes it in the first column.
UNUSED = re.compile(rf"^(?:{OF_MESSAGES}|{OF_SERVICES})[^)]*\)(?:;|\n\{{\n.*?^\}})\n", re.MULTILINE | re.DOTALL)

if __name__ == "__main__":
    for path in Path(sys.argv[1]).rglob("*.pb-c.[ch]"):
        path.write_text(UNUSED.sub("", path.read_text()))
