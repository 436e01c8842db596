"""What a program, its edit and its script mean as data. The judge and the driver share this, and it imports nothing of the product."""

import copy

HOUR_MS = 3_600_000
# The stages of a round, in their order. Leases are short up to `kill`, and afterwards so long that a busy machine loses none.
LOSSES = "freeze", "leader", "kill"
DEPLOYS = "beside", "deploy", "rollback", "redeploy", "mend"
STAGES = *LOSSES, "stop", *DEPLOYS, "calm"
# A stage lets the runs rest after the actions `ahead`, disturbs directly after those of `busy`, and recovers after those of `during`.
TIMES = "ahead", "busy", "during"
# After any other edit, a run that has passed the edited operation stalls on the other version.
SAFE_EDITS = "patch", "retune"
_BLOCK_FIELDS = "body", "otherwise", "cleanup"


def blocks(node):
    """The sequences of operations within an operation."""
    return [node[field] for field in _BLOCK_FIELDS if field in node] + node.get("branches", [])


def walk(nodes, enters_runs=True):
    """Yields all operations in the order of the code. Children and continuations are other runs."""
    for node in nodes:
        yield node
        if enters_runs or node["op"] not in ("child", "continue"):
            for block in blocks(node):
                yield from walk(block, enters_runs)


def sequences(nodes):
    yield nodes
    for node in walk(nodes):
        yield from blocks(node)


def is_gate(node):
    """Whether the operation waits until the script opens it."""
    return node["op"] in ("receive", "poll") or node.get("does") in ("hold", "outage", "overrun")


def signal_counts(nodes, repeats=1):
    """How many signals open each wait. A poll gets two, so that it shows if the first one vanishes."""
    counts = {}
    for node in nodes:
        if node["op"] in ("receive", "poll"):
            counts[node["label"]] = 2 if node["op"] == "poll" else repeats
        for block in blocks(node):
            counts |= signal_counts(block, repeats * (node["count"] if node["op"] == "loop" else 1))
    return counts


def base_label(label):
    """The label of the operation that an effect belongs to: `s3` for `undo s3.0`."""
    return label.removeprefix("undo ").partition("/")[0].partition(".")[0]


def edited(program):
    """The operation at which the versions differ, or None."""
    return next((node for node in walk(program) if "edit" in node), None)


def version_of(nodes, version):
    """The `old` or the `new` code of a program."""
    result = []
    for node in copy.deepcopy(nodes):
        for block in blocks(node):
            block[:] = version_of(block, version)
        match node.pop("edit", None), version:
            case ("insert", "old") | ("remove", "new"):
                continue
            case "patch", "old":
                result += node["otherwise"]
                continue
            case "rename", "new":
                node["name"] = "renamed"
            case "change id", "new":
                node["prefix"] = "2027-"
            case "swap bodies", "new":
                node["swapped"] = True
            case "retune", "new":
                node |= {"ms": 2 * node["ms"]} if node["op"] == "sleep" else {"backoff": 80}
        result.append(node)
    return result


def bodies(program):
    """The code of each run of a program, by the label of the operation that starts it."""
    return {"": program} | {node["label"]: node["body"] for node in walk(program) if node["op"] in ("child", "continue")}


def labels_from_edit(program):
    """The operations that a run reaches only by passing the edited one. It includes that one."""
    node = edited(program)
    sequence = next(one for one in sequences(program) if any(other is node for other in one))
    return {one["label"] for one in walk(sequence[sequence.index(node) :], enters_runs=False) if one["op"] != "call"}


def labels_after_edit(program):
    """The operations after the outermost one that contains the edit. A run may reach them without passing the edited one.

    The body of a call runs in its object, so its version says nothing about the caller's.
    """
    index = next(index for index, node in enumerate(program) if edited([node]))
    return {node["label"] for node in walk(program[index + 1 :], enters_runs=False) if node["op"] != "call"}


def gates_before(nodes, label):
    """The gates that a run has surely passed when it reaches this operation, or None if the operations lack it."""
    passed = []
    for node in nodes:
        if node["label"] == label:
            return passed
        for block in blocks(node):
            if (inner := gates_before(block, label)) is not None:
                return passed + inner
        if node["op"] == "receive" and "ms" not in node or node.get("does") in ("hold", "outage"):
            passed.append(node["label"])
    return None
