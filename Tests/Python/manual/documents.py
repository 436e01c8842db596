"""The pages of the manual, and the commands in their code blocks."""

import re
import textwrap

from support.reference_data import REPOSITORY

DOCUMENTS = sorted([*REPOSITORY.glob("*.md"), *(REPOSITORY / "docs").rglob("*.md")])


def lines_of_blocks(document):
    """The commands of each fenced block, without comments."""
    for language, block in re.findall(r"^ *```(\w*)\n(.*?)^ *```$", document.read_text(), re.MULTILINE | re.DOTALL):
        if language not in ("", "sh"):
            continue
        lines = re.sub(r"\\\n\s*", "", textwrap.dedent(block)).splitlines()
        yield [re.sub(r"\s+# .*", "", line) for line in lines]
