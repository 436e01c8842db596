"""The contract as an interpreter, which follows all courses that it allows a program, and keeps those that the ledger confirms.

A course depends on the winners of races, on waits that time out, and on the operation at which a cancellation arrives.
A program without these has one course, so the model then predicts its exact ledger.
"""

import dataclasses
import itertools
from typing import NamedTuple

from contract import mending, programs
from contract.judge.evidence import Violation

# Whether a cancellation can reach the next operation. A cancellation that is due must.
NEVER, MAYBE, DUE = "never", "maybe", "due"
# The outcomes of an operation that does not end. The other outcomes are `completed`, `failed` and `cancelled`.
BLOCKED = "stalled", "paused", "waiting"
WAIVABLE_RULES = "cancelled_context_begins_nothing", "cancellation_arrives_once", "used_id_runs_once"


class Undo(NamedTuple):
    label: str
    # The step was scheduled after the first index, and has ended at the second.
    since: int
    until: float
    is_cut: bool


class Course(NamedTuple):
    effects: frozenset = frozenset()
    # The next effect begins after this index of the ledger.
    floor: int = -1
    cancel: str = NEVER
    signals: tuple = ()
    undos: tuple = ()


@dataclasses.dataclass(frozen=True)
class Place:
    suffix: str = ""
    is_in_saga: bool = False
    # The gates that were opened after the cancellation was acknowledged. It arrives at such a gate at the latest.
    barriers: frozenset = frozenset()


class Model:
    """Each `on_…` yields the pairs of a course and an outcome with which an operation can end."""

    def __init__(self, evidence, waived=None):
        """With one of `WAIVABLE_RULES`, the model also allows the courses that break only this rule."""
        self.evidence, self.waived, self.is_swift = evidence, waived, evidence.language == "swift"
        self.cancels_once = evidence.language == "python" or waived == "cancelled_context_begins_nothing"
        self.nearest = (-1,), None

    def reject(self, course, rule, message, is_complete=False):
        """Notes why a course ends here. The course that explains most of the ledger gives the verdict."""
        if (rank := (len(course.effects), is_complete, rule != "ledger_follows_program")) > self.nearest[0]:
            self.nearest = rank, Violation(rule, message)
        return False

    def violation(self):
        evidence = self.evidence
        acknowledged = evidence.first("cancelled")
        opened = evidence.events("open") if acknowledged is not None else []
        place = Place(barriers=frozenset(entry["gate"] for entry in opened if entry["index"] > acknowledged))
        start = Course(frozenset({"late item"} & evidence.begins.keys()), cancel=MAYBE if evidence.is_cancelled else NEVER)
        # A run that has only waited can end without its code.
        courses = [(start, "cancelled")] if evidence.is_cancelled else []
        for code in self.versions():
            courses += self.run(code, start, place)
        return None if any(self.explains(*course) for course in courses) else self.nearest[1]

    def versions(self):
        """Under mended code, only a run that the old code has begun may differ from the new code, and so may each iteration of its loops."""
        program, case = self.evidence.program, self.evidence.case
        old, new = (programs.version_of(program, version) for version in ("old", "new"))
        if not (edited := programs.edited(program)):
            return [old]
        if not mending.is_mended(case):
            return [old, new]
        if case["stages"] == ["mend"]:
            return [new]
        if edited["edit"] == "insert":
            next(node for node in programs.walk(new) if node["label"] == edited["label"])["is_optional"] = True
        return [old, new]

    def explains(self, course, outcome):
        ending = self.evidence.ending
        if extra := sorted(self.evidence.begins.keys() - course.effects):
            return self.reject(course, "ledger_follows_program", f"{extra} must not act in a run that ends as {outcome}")
        if outcome in BLOCKED or ending.status == "running":
            # A step that has failed twice counts as stuck, also while it waits for its delay.
            is_right = ending.wait == outcome or (outcome, ending.wait) == ("waiting", "stuck") and self.has_repeated_delay()
            rule, found = "only_blocked_runs_are_stuck", f"{ending.wait or ending.status}: {ending.message}"
            return is_right or self.reject(course, rule, f"the run should be {outcome}, but is {found}", True)
        expected = "timed out" if outcome == "cancelled" and "timeout" in self.evidence.case else outcome
        if ending.status != expected:
            return self.reject(course, "outcome_follows_program", f"the run should be {expected}, not {ending.status}", True)
        return True

    def has_repeated_delay(self):
        ends = self.evidence.ends.values()
        return any(end["outcome"] == "delay" and end["attempt"] > 1 for end in itertools.chain(*ends))

    def run(self, nodes, course, place):
        ended, live = set(), {course}
        for node in nodes:
            operation, label = getattr(self, f"on_{node['op']}"), node["label"] + place.suffix
            results = {result for one in live for result in operation(node, label, one, place)}
            live = {one for one, outcome in results if outcome == "completed"}
            ended |= {result for result in results if result[1] != "completed"}
        return ended | {(one, "completed") for one in live}

    def cut(self, course):
        """Yields the end of an operation that the cancellation reaches. Only in Python do later operations run."""
        if course.cancel != NEVER:
            yield course._replace(cancel=NEVER if self.cancels_once else DUE), "cancelled"

    def sees(self, course, label, value):
        """Whether the code can have got this value here. None stands for no value."""
        seen = self.evidence.values.get(label, value)
        return seen == value or self.reject(course, "results_follow_program", f"{label} gave {seen}, and not {value}")

    def acts(self, course, label):
        """The course after this effect has begun, or False."""
        if not (begins := self.evidence.begins.get(label)):
            return self.reject(course, "ledger_follows_program", f"{label} has not acted")
        course = course._replace(effects=course.effects | {label})
        if begins[0]["index"] < course.floor:
            return self.reject(course, "effects_keep_order", f"{label} began before what precedes it had ended", True)
        return course

    def finishes(self, course, label, outcome):
        """The course after an attempt has ended with this outcome, or False. A result must be the one that the code has seen."""
        ends = [end for end in self.evidence.ends.get(label, []) if end["outcome"] == outcome]
        if outcome == "result" and label in self.evidence.values:
            ends = [end for end in ends if f"{end['attempt']}@{end['worker']}" == self.evidence.values[label]]
        if not ends:
            return self.reject(course, "results_follow_program", f"no attempt of {label} has given the expected {outcome}")
        return course._replace(floor=max(course.floor, ends[0]["index"]))

    def performs(self, course, label):
        begun = self.acts(course, label)
        return begun and self.finishes(begun, label, "result")

    def passes(self, node, course, place):
        return course._replace(cancel=DUE) if course.cancel == MAYBE and node["label"] in place.barriers else course

    def blocks(self, course, outcome):
        if course.cancel == NEVER:
            yield course, outcome

    def on_step(self, node, label, course, place):
        def with_undo(after, is_cut=False):
            undo = Undo(label, course.floor, after.floor if after.floor > course.floor else float("inf"), is_cut)
            return after._replace(undos=(*after.undos, undo)) if node.get("undo") and place.is_in_saga else after

        if node.get("is_optional") and label not in self.evidence.begins:
            yield course, "completed"
            return
        if course.cancel == DUE:
            yield from self.cut(with_undo(course, is_cut=True))
            return
        # An attempt can count although it never ran.
        may_not_run = node.get("does") == "exhaust" and not self.evidence.is_undisturbed
        begun = self.acts(course, label)
        if label not in self.evidence.values:
            yield from self.cut(with_undo(begun or course, is_cut=True))
        if not (begun := begun or may_not_run and course):
            return
        match node.get("does"):
            case "fail":
                if (failed := self.finishes(begun, label, "failure")) and self.sees(failed, label, None):
                    yield with_undo(failed), "failed"
            case "exhaust" if node["afterwards"] == "fail":
                yield with_undo(begun), "failed"
            case "exhaust" | "misuse":
                yield from self.blocks(begun, "paused")
            case "delay" if node["ms"] >= programs.HOUR_MS:
                if self.finishes(begun, label, "delay"):
                    yield from self.blocks(begun, "waiting")
            case does:
                if done := self.finishes(begun, label, "result"):
                    yield with_undo(done if does == "overrun" else self.passes(node, done, place)), "completed"

    def on_pair(self, node, label, course, place):
        halves = [f"{label}/1", f"{label}/2"][:: -1 if node.get("swapped") else 1]
        for first, outcome in self.on_step({"label": label}, halves[0], course, place):
            if outcome != "completed":
                yield first, outcome
            elif node["form"] == "same id" or self.is_swift:
                yield first, "stalled"
            else:
                yield from self.on_step({"label": label}, halves[1], first, place)

    def on_sleep(self, node, label, course, place):
        yield from self.cut(course)
        if node["ms"] >= programs.HOUR_MS:
            yield from self.blocks(course, "waiting")
        elif course.cancel != DUE:
            yield course, "completed"

    def on_receive(self, node, label, course, place):
        evidence, name = self.evidence, node["label"]
        if label not in evidence.values:
            yield from self.cut(course)
        if self.waived == "cancellation_arrives_once" and "ms" in node and evidence.is_cancelled:
            yield course, "cancelled"
        if course.cancel == DUE:
            return
        if (opened := evidence.first("open", gate=name)) is not None:
            taken = course._replace(floor=max(course.floor, opened), signals=(*course.signals, name))
            expected = str(taken.signals.count(name))
            if evidence.values.get(label, expected) == expected:
                yield self.passes(node, taken, place), "completed"
            elif evidence.values[label] != "none":
                self.reject(course, "signals_arrive_in_order", f"{label} got {evidence.values[label]}, not {expected}", True)
        if node["op"] == "poll":
            if not self.is_swift and "form" not in node:
                yield course, "stalled"
        elif "ms" in node and self.sees(course, label, "none"):
            if (sent := evidence.first("opened", gate=name)) is not None and sent < course.floor:
                self.reject(course, "signals_arrive_in_order", f"{label} has timed out although its signal had come", True)
            else:
                yield course, "completed"

    on_poll = on_receive

    def on_fail(self, node, label, course, place):
        yield course, "failed"

    def in_parallel(self, branches, course, places, cancels):
        """Yields the joined course, with each branch's outcome and what it leaves of the cancellation."""
        partial = {(course, ())}
        for branch, place, cancel in zip(branches, places, cancels, strict=True):
            partial = {
                (after._replace(floor=max(after.floor, joined.floor)), (*ends, (outcome, after.cancel)))
                for joined, ends in partial
                for after, outcome in self.run(branch, joined._replace(floor=course.floor, cancel=cancel), place)
            }
        return [(joined._replace(cancel=course.cancel), ends) for joined, ends in partial]

    def on_all(self, node, label, course, place):
        count = len(node["branches"])
        for joined, ends in self.in_parallel(node["branches"], course, [place] * count, [course.cancel] * count):
            outcomes, cancels = zip(*ends, strict=True)
            yield from self.cut(joined)
            if "cancelled" not in outcomes:
                yield (
                    joined._replace(cancel=DUE if DUE in cancels else course.cancel),
                    "failed" if "failed" in outcomes else "completed",
                )

    def on_race(self, node, label, course, place):
        branches = node["branches"]
        losing_place = place if course.cancel != NEVER else dataclasses.replace(place, barriers=frozenset())
        losing_cancel = DUE if course.cancel == DUE else MAYBE
        for winner in [*range(len(branches)), *[None] * (course.cancel != NEVER)]:
            if not self.sees(course, label, None if winner is None else str(winner)):
                continue
            places = [place if index == winner else losing_place for index in range(len(branches))]
            cancels = [course.cancel if index == winner else losing_cancel for index in range(len(branches))]
            for joined, ends in self.in_parallel(branches, course, places, cancels):
                if winner is None:
                    yield from self.cut(joined)
                elif ends[winner][0] in ("completed", "failed"):
                    yield joined._replace(cancel=ends[winner][1]), "completed"

    def on_loop(self, node, label, course, place):
        live = {course}
        for index in range(node["count"]):
            inner = dataclasses.replace(place, suffix=f"{place.suffix}.{index}")
            results = {result for one in live for result in self.run(node["body"], one, inner)}
            live = {one for one, outcome in results if outcome == "completed"}
            yield from (result for result in results if result[1] != "completed")
        yield from ((one, "completed") for one in live)

    def on_catch(self, node, label, course, place):
        for after, outcome in self.run(node["body"], course, place):
            is_caught = outcome == "failed" or outcome == "cancelled" and node.get("swallows")
            if self.sees(after, label, outcome if is_caught else None):
                yield after, "completed" if is_caught else outcome

    def on_finally(self, node, label, course, place):
        """Python's `finally` is ordinary code. TypeScript's `cleanUp` and Swift's shield keep a cancellation out."""
        is_shielded = self.evidence.language != "python"
        for after, outcome in self.run(node["body"], course, place):
            if outcome in BLOCKED:
                yield after, outcome
                continue
            for cleaned, own in self.run(node["cleanup"], after._replace(cancel=NEVER) if is_shielded else after, place):
                # Where a cancellation arrives only once, it may arrive within the shield.
                cancels = {after.cancel, NEVER if self.cancels_once else after.cancel} if is_shielded else {cleaned.cancel}
                yield from ((cleaned._replace(cancel=cancel), outcome if own == "completed" else own) for cancel in cancels)

    def on_saga(self, node, label, course, place):
        yield from self.cut(course)
        for after, outcome in self.run(node["body"], course._replace(undos=()), dataclasses.replace(place, is_in_saga=True)):
            if outcome in BLOCKED:
                yield after, outcome
                continue
            if outcome == "completed":
                # Only in Swift does a saga that succeeds undo the steps that were cancelled without a result.
                undone = [undo for undo in after.undos if undo.is_cut and self.is_swift]
                kept = tuple(undo for undo in after.undos if undo not in undone) if place.is_in_saga else ()
                if done := self.compensate(after, undone):
                    yield done._replace(undos=course.undos + kept), outcome
            elif done := self.compensate(after, after.undos):
                yield done._replace(undos=course.undos), outcome

    def compensate(self, course, undos):
        """The course after these compensations, or False. A step that was cancelled before it began may never have been scheduled."""
        begins, done = self.evidence.begins, course
        undos = [undo for undo in undos if undo.label in begins or f"undo {undo.label}" in begins or not undo.is_cut]
        for undo in undos:
            if f"undo {undo.label}" not in begins:
                return self.reject(done, "acted_steps_are_undone", f"{undo.label} has not been undone", True)
            if not (after := self.performs(done._replace(floor=course.floor), f"undo {undo.label}")):
                return False
            done = after._replace(floor=max(after.floor, done.floor))
        for earlier, later in itertools.permutations(undos, 2):
            if (
                earlier.until <= later.since
                and begins[f"undo {earlier.label}"][0]["index"] < begins[f"undo {later.label}"][0]["index"]
            ):
                return self.reject(done, "sagas_undo_in_reverse", f"{earlier.label} was undone before {later.label}", True)
        return done

    def on_child(self, node, label, course, place):
        yield from self.cut(course)
        if course.cancel == DUE:
            return
        is_detached = node.get("detached")
        joins = (self.is_swift or node.get("joins")) and self.waived != "used_id_runs_once"
        start = Course(course.effects, course.floor, NEVER if is_detached else course.cancel)
        for child, outcome in self.run(node["body"], start, Place(place.suffix)):
            after = course._replace(effects=child.effects, floor=course.floor if is_detached else child.floor)
            yield from self.cut(after)
            if outcome == "cancelled" or not self.sees(after, label, None if is_detached else outcome):
                continue
            if "again" not in node:
                yield after, "completed" if is_detached else outcome
            elif joins and node["again"] == "same":
                if self.sees(after, f"{label}/again", outcome):
                    yield after._replace(floor=child.floor), "completed"
            elif joins and self.is_swift:
                yield after, "stalled"
            elif self.sees(after, f"{label}/again", "failed"):
                yield after, "completed"

    def on_call(self, node, label, course, place):
        """A call that completes in spite of a cancellation returns, so its compensation is registered."""
        if label not in self.evidence.ending.booked:
            yield from self.cut(course.cancel != DUE and self.acts(course, label) or course)
            self.reject(course, "ledger_follows_program", f"the object lacks the call {label}")
        elif course.cancel != DUE and (done := self.performs(course, label)):
            undos = [Undo(label, course.floor, done.floor, False)] * bool(node.get("undo") and place.is_in_saga)
            yield done._replace(undos=(*done.undos, *undos)), "completed"

    def on_patch(self, node, label, course, place):
        if self.is_swift and label not in self.evidence.values:
            yield from self.cut(course)
        for value, block in ("new", node["body"]), ("old", node["otherwise"]):
            if self.sees(course, label, value):
                yield from self.run(block, course, place)

    def on_continue(self, node, label, course, place):
        """A run that has been asked to cancel may end instead, even if its code has swallowed that."""
        if self.evidence.is_cancelled:
            yield course, "cancelled"
        yield from self.run(node["body"], course, place)
