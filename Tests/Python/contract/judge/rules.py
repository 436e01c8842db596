"""The named rules of the contract. A case gets the first rule that it breaks, so the specific ones precede the general ones."""

import itertools

from contract import mending, programs
from contract.judge.evidence import Violation
from contract.judge.model import WAIVABLE_RULES, Model

# Each of these yields what is wrong. It holds at every moment, so it can judge a case whose run is still open.
INVARIANTS = {}
# These need the end of a case.
FINAL_RULES = {
    "cancelled_context_begins_nothing": "In TypeScript and Swift, only clean-ups and compensations begin after a cancellation.",
    "cancellation_arrives_once": "In Python, the operations after a cancellation run normally.",
    "ledger_follows_program": "Exactly those steps act that the program reaches.",
    "effects_keep_order": "A step begins only after the operations before it have ended.",
    "results_follow_program": "Each operation gives the code what it has produced.",
    "outcome_follows_program": "The run ends as its program does.",
    "acted_steps_are_undone": "A saga that fails or is cancelled undoes each step that may have acted.",
    "sagas_undo_in_reverse": "The later step is undone first.",
    "signals_arrive_in_order": "A wait takes the oldest signal that no other wait has taken.",
    "only_blocked_runs_are_stuck": "Exactly the runs that cannot advance are stuck, with their cause. All others end.",
    "no_signal_vanishes": "An unread signal that came with a start and `reuse` begins the next run.",
    "attempts_are_exact": "Without faults, each step makes exactly the attempts that its behavior needs.",
}


def invariant(check):
    INVARIANTS[check.__name__] = check
    return check


def _begins_from_edit(evidence):
    """The attempts that only code can make which has replayed the run beyond the edit."""
    node = programs.edited(evidence.program)
    if not node or node["edit"] in programs.SAFE_EDITS:
        return []
    labels = programs.labels_from_edit(evidence.program)
    begins = (entry for entry in evidence.events("begin") if entry["version"] != "mended")
    return [entry for entry in begins if programs.base_label(entry["label"]) in labels]


def _crossing(evidence):
    """The attempts beyond the edit that one version has made, and the first one of the other version."""
    begins = _begins_from_edit(evidence)
    earlier = list(itertools.takewhile(lambda entry: entry["version"] == begins[0]["version"], begins))
    return (earlier, begins[len(earlier)]) if len(earlier) < len(begins) else (earlier, None)


def _is_swap(evidence):
    return (programs.edited(evidence.program) or {}).get("edit") == "swap bodies"


def _is_swap_unseen(evidence):
    """Until the second step of a name is recorded, another body of the first looks like a deploy that is allowed."""
    return _is_swap(evidence) and len({entry["label"] for entry in _crossing(evidence)[0]}) < 2 and bool(_crossing(evidence)[0])


@invariant
def printed_lines_finish_all_runs(evidence):
    """A stall prints the line for an added, a removed or a renamed step. With it, the runs of both versions continue."""
    if not mending.is_mended(evidence.case):
        return
    for check in evidence.events("checked", verdict="stalls"):
        if check["version"] == "mended":
            yield f"the run stalls on the mended code: {check['message']}"
        elif check["version"] == "new" and not mending.fields_from(check["message"], evidence.program):
            yield f"the message has no line for the edit: {check['message']}"


@invariant
def swapped_bodies_stall(evidence):
    """In Python, a run stalls if the bodies of a repeated name without ids have changed places."""
    if _is_swap(evidence) and (crossing := _crossing(evidence)[1]):
        yield f"{crossing['label']} has acted in the {crossing['version']} code, whose bodies are swapped"


@invariant
def open_steps_are_stored(evidence):
    """A step is in the history before it begins, so changed code stalls at it even while it has no result."""
    earlier, crossing = _crossing(evidence)
    if crossing and all((evidence.end_of(entry) or {}).get("outcome") not in ("result", "failure") for entry in earlier):
        yield f"{crossing['label']} has acted in the {crossing['version']} code, although {earlier[0]['label']} was open"
    # An edit within a block shows only if its step acts after one that follows the block.
    for first in earlier[:1]:
        labels = programs.labels_after_edit(evidence.program) - programs.labels_from_edit(evidence.program)
        for entry in evidence.events("begin"):
            is_overtaken = entry["index"] < first["index"] and entry["version"] != first["version"]
            if is_overtaken and programs.base_label(entry["label"]) in labels:
                yield f"{first['label']} has acted in the {first['version']} code, although {entry['label']} had begun"


@invariant
def changed_calls_stall(evidence):
    """No step begins while the history has steps that the code has not reached."""
    earlier, crossing = _crossing(evidence)
    if crossing:
        yield f"{crossing['label']} has acted in the {crossing['version']} code, after {earlier[0]['label']} in the other"


@invariant
def patched_unless_passed(evidence):
    """`patched` is false only if old code has passed this point."""
    for (label, value), index in evidence.sightings.items():
        if (node := evidence.node(label)).get("op") == "patch" and value == "old":
            opened = [evidence.first("open", gate=gate) for gate in programs.gates_before(evidence.program, node["label"])]
            reached = max([evidence.first("start"), *filter(None, opened)])
            fleets = [entry for entry in evidence.events("fleet") if entry["index"] < index]
            fleets = [entry for entry in fleets if entry["index"] < reached][-1:] + [
                one for one in fleets if one["index"] > reached
            ]
            if "edit" not in node or not any("old" in entry["versions"] for entry in fleets):
                yield f"{label} is false, although only code with the patch has served since the run could reach it"


@invariant
def used_id_runs_once(evidence):
    """A child with a used id does not run again. If it joins, the same request gets the first outcome. In Swift, another one stalls."""
    for child in evidence.nodes.values():
        labels = {node["label"] for node in programs.walk(child["body"])} if "again" in child else ()
        for label, begins in evidence.begins.items():
            if programs.base_label(label) in labels and len({entry.get("key") for entry in begins}) > 1:
                yield f"{label} has acted again in the second child of {child['label']}"
    for label, value in evidence.values.items():
        is_other = label.endswith("/again") and evidence.node(label)["again"] == "other"
        if is_other and (value == "completed" or evidence.language == "swift"):
            yield f"{label} has {value}, although another request has used its id"
        elif (
            label.endswith("/again")
            and not is_other
            and (evidence.language == "swift" or evidence.node(label).get("joins"))
            and value == "failed"
            and not _can_fail(evidence.node(label))
        ):
            yield f"{label} has not got the first outcome"


def _can_fail(child):
    return any(node["op"] == "fail" or node.get("does") in ("fail", "exhaust") for node in programs.walk(child["body"]))


@invariant
def abandoned_wait_takes_no_signal(evidence):
    """A wait that has lost a race does not take the signal of a later wait."""
    for label, value in evidence.values.items():
        if evidence.node(label).get("op") == "poll" and value != "1":
            yield f"{label} has got the signal {value}, so the first one has vanished"


@invariant
def right_code_is_not_reported(evidence):
    """An operation is reported as skipped only if its context had got `Cancelled` before: by a `catch`, or beside a call."""
    joined = (one for node in evidence.nodes.values() if node["op"] == "all" for one in programs.walk([node]))
    may_continue = any(node.get("swallows") for node in evidence.nodes.values()) or any(one["op"] == "call" for one in joined)
    if evidence.ending.skipped and not (may_continue and evidence.is_cancelled):
        yield f"the cluster reports that the run has skipped {evidence.ending.skipped}"


@invariant
def misuse_pauses(evidence):
    """A step that misuses the SDK pauses at once. It is no outcome that the code could see."""
    for label, ends in evidence.ends.items():
        if ends[0]["outcome"] == "misuse" and not evidence.is_cancelled:
            # A child that the run has not awaited continues by itself.
            detached = (node["body"] for node in programs.walk(evidence.program) if node.get("detached"))
            others = {node["label"] for body in detached for node in programs.walk(body)} - {programs.base_label(label)}
            begins = (entry for entry in evidence.events("begin") if programs.base_label(entry["label"]) not in others)
            later = [entry for entry in begins if entry["index"] > ends[0]["index"]]
            has_continued = any(entry["label"] != label or evidence.is_undisturbed for entry in later)
            if has_continued or evidence.ending.status != "running":
                yield f"the run has continued after the misuse in {label}"


@invariant
def delays_outlast_workers(evidence):
    """No attempt begins before the delay has passed that the last one has asked for, unless that one was lost."""
    for label, ends in evidence.ends.items():
        if evidence.node(label).get("ms", 0) < programs.HOUR_MS:
            continue
        # The worker has had the time to store the delay if it has kept its lease until the runs rested, or if the status shows it.
        proofs = evidence.events("delay shown") + evidence.events("rest") * evidence.keeps_leases
        for end in (end for end in ends if end["outcome"] == "delay"):
            stored = min((entry["index"] for entry in proofs if entry["index"] > end["index"]), default=float("inf"))
            if any(entry["index"] > stored for entry in evidence.begins[label]):
                yield f"{label} was retried although it has asked for a delay of an hour"


@invariant
def one_key_for_each_step(evidence):
    """All attempts of a step have one key, no other step has it, and its compensation gets it."""
    owners = {}
    for entry in evidence.events("begin"):
        label, key = entry["label"], entry.get("key")
        if key != evidence.begins[label][0].get("key"):
            yield f"{label} has acted under a second key"
        if key and owners.setdefault(key, label) != label:
            yield f"{label} has the key of {owners[key]}"
        undone = evidence.begins.get(label.removeprefix("undo "))
        if entry.get("undone") and undone and entry["undone"] != undone[0]["key"]:
            yield f"{label} has got another key than that of its step"


@invariant
def attempts_are_stored(evidence):
    """Each attempt is stored before it begins, so no number repeats, and none exceeds the step's limit."""
    for label, begins in evidence.begins.items():
        numbers = [entry["attempt"] for entry in begins]
        limit = None if label.startswith("undo ") else evidence.node(label).get("attempts")
        if len(set(numbers)) < len(numbers) or limit and max(numbers) > limit:
            yield f"{label} has made the attempts {numbers}"


@invariant
def replays_agree(evidence):
    """Each replay sees the values that the run has seen before."""
    for label, value in evidence.sightings:
        if value != evidence.values[label]:
            yield f"{label} has given both {value} and {evidence.values[label]}"


@invariant
def recorded_steps_rest(evidence):
    """A step whose result the code has seen makes no further attempt."""
    for label, begins in evidence.begins.items():
        if label in evidence.values and max(entry["attempt"] for entry in begins) > int(evidence.values[label].partition("@")[0]):
            yield f"{label} has run again after its result {evidence.values[label]}"


def _overlaps(evidence, label, later):
    """Whether this attempt began while an earlier body of the step was running on a worker that kept its lease."""
    for begin in evidence.begins.get(label, []) if evidence.keeps_leases else []:
        ends = [*evidence.events("stop", worker=begin["worker"]), *filter(None, [evidence.end_of(begin)])]
        if begin["index"] < later["index"] and all(later["index"] < end["index"] for end in ends):
            return True
    return False


@invariant
def compensations_wait_for_bodies(evidence):
    """A compensation waits for the running body of its step."""
    for label, begins in evidence.begins.items():
        if label.startswith("undo ") and _overlaps(evidence, label.removeprefix("undo "), begins[0]):
            yield f"{label} began while the body of its step was running"


@invariant
def attempts_do_not_overlap(evidence):
    """An attempt ends only with its body, or with its lease."""
    for label, begins in evidence.begins.items():
        for later in begins[1:]:
            if _overlaps(evidence, label, later):
                yield f"attempt {later['attempt']} of {label} began beside an earlier one"


@invariant
def calls_act_once(evidence):
    """An object's state has each call at most once."""
    if len(set(evidence.ending.booked)) < len(evidence.ending.booked):
        yield f"the object has booked {evidence.ending.booked}"


@invariant
def check_gives_workers_verdict(evidence):
    """The check before a deploy objects to exactly the runs that stall on the checked code."""
    node, earlier = programs.edited(evidence.program), _crossing(evidence)[0]
    for check in evidence.events("checked") if not _stalls_by_itself(evidence) else []:
        version, has_objected = check["version"], check["verdict"] == "stalls"
        passed_by = {entry["version"] for entry in earlier if entry["index"] < check["index"]}
        is_safe = not node or node["edit"] == "retune" or version == "mended" or (node["edit"], version) == ("patch", "new")
        if has_objected and (is_safe or passed_by == {version}):
            yield f"the check objects to the {version} code, which fits the run: {check['message']}"
        if check["verdict"] == "continues" and version != "mended" and passed_by - {version} and not _is_swap(evidence):
            yield f"the check approves the {version} code, although the run has passed the edit in the other"
        for entry in evidence.events("settled", check=check["index"]):
            if has_objected and entry["status"] == "completed" or check["verdict"] == "continues" and entry["wait"] == "stalled":
                yield f"the check has said that the run {check['verdict']} on the {version} code, but it is {entry['wait'] or 'completed'}"


def _stalls_by_itself(evidence):
    return any(
        node["op"] in ("pair", "poll") and "edit" not in node or node.get("again") == "other" for node in evidence.nodes.values()
    )


def _exact_attempt_count(node):
    """None for a step whose attempts depend on the time."""
    counts = {"flake": node.get("count", 0) + 1, "lose response": node.get("count", 0) + 1, "exhaust": node.get("attempts")}
    counts |= {"delay": 1 if node.get("ms", 0) >= programs.HOUR_MS else node.get("count", 0) + 1, "outage": None, "overrun": None}
    return counts.get(node.get("does"), 1)


def _final_violations(evidence):
    if violation := Model(evidence).violation():
        yield from (Violation(rule, RULES[rule]) for rule in WAIVABLE_RULES if not Model(evidence, rule).violation())
        yield violation
    ending = evidence.ending
    if ending.open_children:
        yield Violation("only_blocked_runs_are_stuck", f"{ending.open_children} have not ended")
    if evidence.first("feed") is not None and ending.status == "completed" and "late item" not in evidence.begins:
        yield Violation("no_signal_vanishes", "the run has completed, and no run has received the signal of the second start")
    for label, begins in evidence.begins.items() if evidence.is_undisturbed else ():
        expected = 1 if label.startswith("undo ") else _exact_attempt_count(evidence.node(label))
        may_be_cut = evidence.is_cancelled or any(node["op"] == "race" for node in evidence.nodes.values())
        if expected and (len(begins) > expected or len(begins) < expected and not may_be_cut):
            yield Violation("attempts_are_exact", f"{label} has made {len(begins)} attempts instead of {expected}")


def broken_invariant(evidence):
    if _is_swap_unseen(evidence):
        return None
    return next((Violation(name, message) for name, check in INVARIANTS.items() for message in check(evidence)), None)


def verdict(evidence):
    """The first violation of a case whose script has ended, or None."""
    if _is_swap_unseen(evidence) and _crossing(evidence)[1]:
        return None
    return broken_invariant(evidence) or next(_final_violations(evidence), None)


RULES = {name: check.__doc__ for name, check in INVARIANTS.items()} | FINAL_RULES
