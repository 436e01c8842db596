"""Draws random cases: a program, perhaps an edit of it, and a script."""

import itertools
import random
from typing import NamedTuple

from contract import programs
from contract.programs import HOUR_MS, STAGES, TIMES

OPERATION_COUNT_MAX = 12
STEP_NAMES = "charge", "mail"


class Context(NamedTuple):
    depth: int = 2
    is_in_saga: bool = False
    is_in_loop: bool = False
    is_in_child: bool = False
    is_in_race: bool = False
    # No other code of the case runs beside this code, and it belongs to the first run or continues it.
    is_alone: bool = True


class Generator:
    """A case has one purpose, which decides what may block or stop its run. The model then knows why a run does not end."""

    def __init__(self, seed, language):
        self.random, self.language = random.Random(seed), language
        self.numbers = itertools.count(1)
        self.purpose = self.weighted({"plain": 4, "cancel": 5, "timeout": 1, "edit": 6, "mend": 2, "block": 3, "feed": 1})

    def weighted(self, weights):
        return self.random.choices(list(weights), list(weights.values()))[0]

    def chance(self, share):
        return self.random.random() < share

    def node(self, op, **fields):
        return {"op": op, "label": f"{op}{next(self.numbers)}", **fields}

    def step(self, context, does=None):
        weights = {
            "succeed": 8,
            "flake": 1,
            "lose response": 1,
            "fail": 1,
            "exhaust": 0.5,
            "delay": 0.5,
            "hold": 3,
            "outage": 1.5,
        }
        weights |= {"fail": 2, "overrun": 2} if context.is_in_saga else {"overrun": 0.7}
        node = self.node("step", does=does or self.weighted(weights))
        match node["does"]:
            case "flake" | "lose response":
                node["count"] = self.random.randint(1, 2)
            case "exhaust":
                node |= {"attempts": 2, "afterwards": "fail"}
            case "delay":
                node |= {"count": 1, "ms": 100}
            case "overrun":
                node["timeout"] = 500
        if self.chance(0.6):
            node["name"] = self.random.choice(STEP_NAMES)
        return node | ({"undo": True} if context.is_in_saga and self.chance(0.8) else {})

    def sequence(self, context, least=1, most=2):
        nodes = []
        for _ in range(self.random.randint(least, most)):
            node = self.operation(context)
            # A run waits before a patch, so that a disturbance can meet it there.
            nodes += (
                [self.node("receive"), node] if node["op"] == "patch" and not context.is_in_child and self.chance(0.7) else [node]
            )
        return nodes

    def operation(self, context):
        weights = {"step": 9, "sleep": 1, "call": 0.7 * (not context.is_in_race), "receive": 3 * (not context.is_in_child)}
        if context.depth:
            weights |= {
                "all": 1,
                "race": 1.2,
                "catch": 1.5,
                "saga": 3,
                "child": 1.3,
                "patch": 1.5,
                "loop": 1.2 * (not context.is_in_loop),
            }
            weights["finally"] = context.is_alone * (2 if self.purpose == "cancel" else 0.3)
            weights["catch"] += 1.5 * (self.purpose == "cancel")
        inner = context._replace(depth=context.depth - 1)
        match op := self.weighted(weights):
            case "step":
                return self.step(context)
            case "sleep":
                return self.node(op, ms=self.random.randint(10, 200))
            case "receive":
                return self.node(op, **({"ms": self.random.randint(50, 300)} if self.chance(0.25) else {}))
            case "call":
                return self.node(op, **({"undo": True} if context.is_in_saga else {}))
            case "all" | "race":
                inner = inner._replace(is_alone=False, is_in_race=context.is_in_race or op == "race")
                branches = [self.sequence(inner), self.sequence(inner)]
                if op == "race" and self.chance(0.5):
                    self.random.choice(branches).append(self.node("sleep", ms=HOUR_MS))
                return self.node(op, branches=branches)
            case "loop":
                return self.node(op, count=self.random.randint(2, 3), body=self.sequence(inner._replace(is_in_loop=True)))
            case "catch":
                swallows = context.is_alone and self.purpose in ("cancel", "timeout") and self.chance(0.7)
                return self.node(op, body=self.sequence(inner), **({"swallows": True} if swallows else {}))
            case "finally":
                cleanup = self.sequence(Context(depth=0, is_in_race=True, is_in_loop=context.is_in_loop))
                return self.node(op, body=self.sequence(inner), cleanup=cleanup)
            case "saga":
                inner = inner._replace(is_in_saga=True)
                body = [self.step(inner), *self.sequence(inner)]
                return self.node(op, body=body + [self.node("fail")] * self.chance(0.35))
            case "patch":
                return self.node(op, body=[self.step(context, "succeed")], otherwise=self.sequence(inner._replace(depth=0), 0, 1))
        inner = inner._replace(is_in_saga=False, is_in_child=True, is_alone=False)
        forms = [{}, {}, {}, {"detached": True}, {"again": "same"}, {"detached": True, "again": "same"}]
        forms = [form | {"joins": True} if "again" in form and self.chance(0.5) else form for form in forms]
        return self.node(op, body=self.sequence(inner), **self.random.choice(forms))

    def blocker(self):
        """An operation at which the run may stall, pause or wait for good."""
        context = Context()
        weights = {"pause": 1, "delay": 2, "same id": 0.5, "no ids": 1, "poll": 2, "other request": 1}
        match kind := self.weighted(weights | {"misuse": self.language == "python"}):
            case "pause":
                return self.step(context, "exhaust") | {"afterwards": "pause"}
            case "delay":
                return self.step(context, "delay") | {"count": 1000, "ms": HOUR_MS}
            case "misuse":
                return self.step(context, kind)
            case "poll":
                return self.node(kind, ms=50, **self.random.choice([{}, {}, {"form": "cancelled"}, {"form": "shared"}]))
            case "other request":
                return self.node("child", body=[self.step(context, "succeed")], again="other", joins=self.chance(0.5))
        return self.node("pair", form=kind)

    def lone_sequences(self, nodes, ops):
        """The sequences that are reached through operations of these kinds only."""
        yield nodes
        for node in nodes:
            if node["op"] in ops:
                yield from self.lone_sequences(node["body"], ops)

    def insert(self, sequence, node):
        sequence.insert(self.random.randint(0, len(sequence) - (sequence[-1]["op"] in ("fail", "continue"))), node)

    def edit(self, program):
        """Edits the first run's own code. A last wait keeps the run open, so that the other version has to replay it."""
        sequence = self.random.choice(list(self.lone_sequences(program, ("saga", "catch", "loop", "finally"))))
        context, weights = Context(), {"insert": 1, "patch": 2, "rename": 2, "change id": 3, "remove": 1, "retune": 0.5}
        match kind := self.weighted(weights | {"swap bodies": 0.7 * (self.language == "python")}):
            case "insert":
                self.insert(sequence, self.step(context, "succeed") | {"edit": kind})
            case "patch":
                body, otherwise = (
                    [self.step(context, "succeed") for _ in range(count)] for count in (1, self.random.randint(0, 1))
                )
                self.insert(sequence, self.node(kind, body=body, otherwise=otherwise, edit=kind))
            case "swap bodies":
                self.insert(program, self.node("pair", form="no ids", edit=kind))
            case _:
                if not (
                    nodes := [node for node in sequence if node["op"] in ("step", "sleep" * (kind == "retune"))]
                ) or self.chance(0.3):
                    nodes = [self.step(context._replace(is_in_saga=True), self.random.choice(["succeed", "hold", "outage"]))]
                    self.insert(sequence, *nodes)
                self.random.choice(nodes)["edit"] = kind
        program += [self.node("receive") if self.chance(0.5) else self.step(context, "hold"), self.step(context, "succeed")]

    def mendable_edit(self, program):
        """Adds, removes or renames a step. In a loop it has an id, so that one line suits all iterations."""
        sequence = self.random.choice(list(self.lone_sequences(program, ("saga", "catch", "loop", "finally"))))
        node = self.step(Context(is_in_saga=True), self.random.choice(["succeed", "succeed", "hold", "outage"]))
        if sequence is not program:
            node["name"] = self.random.choice(STEP_NAMES)
        node["edit"] = self.random.choice(["insert", "remove", "rename" if "name" in node else "change id"])
        self.insert(sequence, node)
        program += [self.node("receive") if self.chance(0.5) else self.step(Context(), "hold"), self.step(Context(), "succeed")]

    def program(self):
        while len(list(programs.walk(program := self.sequence(Context(), 2, 4)))) > OPERATION_COUNT_MAX:
            self.numbers = itertools.count(1)
        if self.purpose == "edit":
            self.edit(program)
        elif self.purpose == "mend":
            self.mendable_edit(program)
        elif self.chance(0.15):
            index = self.random.randrange(len(program))
            program[index:] = [self.node("continue", body=program[index:])]
        if self.purpose == "block":
            self.insert(self.random.choice(list(self.lone_sequences(program, ("saga", "catch", "continue")))), self.blocker())
        if self.purpose not in ("edit", "mend") and program[-1]["op"] != "continue":
            program.append(self.step(Context(), "succeed"))
        return program

    def stages(self):
        """Consecutive stages of the round. No case loses its worker twice, because the cluster would then treat it as a suspect."""
        if self.purpose == "edit":
            first = self.weighted({"kill": 1, "beside": 2, "deploy": 4, "rollback": 1})
            last = "rollback" if first == "rollback" or self.chance(0.4) else "deploy"
        elif self.purpose == "mend":
            first, last = "deploy", "mend"
        elif self.chance(0.2):
            first = last = "calm"
        else:
            first = self.random.choice([*programs.LOSSES, "stop", "deploy"])
            last = STAGES[STAGES.index(first) + self.chance(0.4)]
        return list(STAGES[STAGES.index(first) : STAGES.index(last) + 1])

    def script(self, program, stages):
        """The first gates open with the start, so that the disturbances meet the run at any point. The others open later."""
        gates = [{"do": "open", "gate": node["label"]} for node in programs.walk(program) if programs.is_gate(node)]
        early_count = self.random.randint(0, len(gates))
        if self.purpose == "mend":
            early_count = len(gates) - 1 if self.chance(0.6) else min(early_count, len(gates) - 1)
            return [{"at": "deploy ahead", **action} for action in [{"do": "start"}, *gates[:early_count]]]
        if self.purpose in ("edit", "block") and self.chance(0.7):
            # The run rests at the edited step, or beyond it.
            labels, edited = [gate["gate"] for gate in gates], (programs.edited(program) or {}).get("label")
            early_count = labels.index(edited) if edited in labels and self.chance(0.7) else len(gates) - (self.purpose == "edit")
        early, later = gates[:early_count], [gate for gate in gates[early_count:] if self.chance(0.7)]
        if self.chance(0.3):
            self.random.shuffle(later)
        if self.purpose in ("cancel", "feed") or self.purpose == "edit" and self.chance(0.1):
            later.insert(
                self.random.choice([0, self.random.randint(0, len(later))]),
                {"do": "feed" if self.purpose == "feed" else "cancel"},
            )
        moments = [f"{stage} {when}" for stage in stages for when in TIMES]
        first = self.weighted({0: 7, 1: 2, 2: 1})
        weights = {index: 1 + 2 * moments[index].endswith("during") for index in range(first, len(moments))}
        indexes = [first] * (1 + len(early)) + sorted(self.weighted(weights) for _ in later)
        return [
            {"at": moments[index], **action} for index, action in zip(indexes, [{"do": "start"}, *early, *later], strict=True)
        ]

    def case(self):
        program, stages = self.program(), self.stages()
        limit = {"timeout": self.random.randint(100, 3000)} if self.purpose == "timeout" else {}
        return {"program": program, "stages": stages, "script": self.script(program, stages), **limit}


def draw(seed, number, runtime):
    """The runtimes get the same case for a seed and a number, unless Python's has an operation that only it can express."""
    return Generator(f"{seed} {number}", runtime.partition("-")[0]).case()
