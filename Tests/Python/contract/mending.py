"""Applies the lines that a stall's message prints. The judge and the driver share this, and it imports nothing of the product."""

import re

from contract import programs

_CONDITION = r'patched\("(?P<patch>[^"]+)", (?:\{ )?step(?:=|: )"(?P<step>[^"]+)"(?P<id>, id(?:=|: )ID)?(?: \})?\)'
# The line for each kind of edit, in any of the three languages.
_LINES = {
    "added": re.compile(rf"was added, put it behind `if \(?(?:try )?\w+\.{_CONDITION}[:)]?`"),
    "removed": re.compile(
        rf'was removed, put it back behind `if \(?(?:try )?\w+\.{_CONDITION} (?:and not |&& !)\w+\.patched\("(?P<unless>[^"]+)"\)[:)]?`'
    ),
    "renamed": re.compile(r'was renamed to "[^"]+", give it `[^`]*former_?[nN]ames(?:=|: )\["(?P<name>[^"]+)"\]'),
}
# A step without a `name` has its id as its name, so `change id` renames it.
_KINDS = {"insert": "added", "remove": "removed", "rename": "renamed", "change id": "renamed"}


def is_mended(case):
    return "mend" in case["stages"] and programs.edited(case["program"]) is not None


def fields_from(message, program):
    """What the message's line for the program's edit adds to the edited step, or None if it has no such line."""
    if not (line := _LINES[_KINDS[programs.edited(program)["edit"]]].search(message)):
        return None
    if "name" in (found := line.groupdict()):
        return {"formerNames": [found["name"]]}
    condition = {"patch": found["patch"], "step": found["step"], "hasID": bool(found["id"]), "unless": found.get("unless")}
    return {"condition": condition}


def mended(program, message):
    """The new code with the message's line. A removed step returns behind its condition."""
    node = programs.edited(program)
    if not (fields := node and message and fields_from(message, program)):
        return programs.version_of(program, "new")
    code = programs.version_of(program, "old" if node["edit"] == "remove" else "new")
    next(one for one in programs.walk(code) if one["label"] == node["label"]).update(fields)
    return code


def companions(case):
    """The runs of the same program that begin under the new code and under the mended one. They get the lines of the case's own run."""

    def beginning_at(moment):
        script = [action | {"at": moment if action["at"] == "deploy ahead" else "mend during"} for action in case["script"]]
        return case | {"stages": ["mend"], "script": script}

    return [beginning_at("mend ahead"), beginning_at("mend during")] if is_mended(case) else []
