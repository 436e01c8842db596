"""Random programs for the function `generated`, and the judge of their results and effects."""

import collections
import itertools

from workflow_features.generated_workflows import paths


class Generator:
    def __init__(self, random, has_new_calls=False):
        """The new calls are those that the SDKs of former releases lack."""
        self.has_new_calls = has_new_calls
        self.random, self.numbers = random, itertools.count()

    def node(self, kind, **fields):
        if self.has_new_calls and kind == "step":
            fields |= {"shows": self.random.random() < 0.3, "declines": not fields.get("fails") and self.random.random() < 0.2}
            fields["queued"] = self.random.random() < 0.15
        if self.has_new_calls and kind in ("step", "child", "map"):
            fields["large"] = self.random.random() < 0.08
        if self.has_new_calls and kind in ("step", "saga"):
            fields["hasId"] = self.random.random() < 0.5
        if self.has_new_calls and kind == "saga":
            fields["namesOuter"] = True
        if self.has_new_calls and kind == "child":
            fields["labelled"] = self.random.random() < 0.5
        return {"kind": kind, "name": f"{kind}{next(self.numbers)}", **fields}

    def program(self):
        """The whole function may also leave steps behind, for which its return has to wait."""
        program = self.sequence(2)
        if self.random.random() < 0.3:
            steps = [self.node("step", seconds=self.random.random(), stumbles=self.random.randint(0, 1)) for _ in range(2)]
            left = self.node("unawaited", parts=[self.node("sequence", parts=steps)])
            program["parts"].insert(self.random.randint(0, len(program["parts"])), left)
        return program

    def sequence(self, depth, is_child=False):
        return self.node("sequence", parts=[self.part(depth, is_child) for _ in range(self.random.randint(1, 3))])

    def part(self, depth, is_child):
        random = self.random
        nested = ["child", "all", "race", "saga"] + ["map", "limited", "cancel"] * self.has_new_calls
        match kind := random.choice(["step", "step", "sleep"] + ["signal"] * (not is_child) + nested * (depth > 0)):
            case "step" | "sleep" | "signal":
                return self.node(kind, seconds=0.01 + random.random() / 5, stumbles=int(random.random() < 0.1))
            case "all" | "race":
                return self.node(kind, parts=[self.sequence(depth - 1, is_child) for _ in range(2)])
            case "cancel":
                return self.node(kind)
            case "limited":
                return self.node(kind, parts=[self.node("sequence", parts=[self.node("step", seconds=0.05), self.node("step")]) for _ in range(2)])
            case "map":
                return self.node(kind, limit=random.randint(1, 2), parts=[self.part(depth - 1, True) for _ in range(random.randint(0, 3))])
        block = self.sequence(depth - 1, is_child or kind == "child")
        if kind == "saga" and random.random() < 0.5:
            block["parts"].append(self.node("step", fails=True))
        return self.node(kind, parts=[block])


def signals(program):
    return [path[-1]["name"] for path in paths(program) if path[-1]["kind"] == "signal"]


def fails(saga):
    return saga["parts"][0]["parts"][-1].get("fails")


class Judge:
    """`entries` are those of one run and its children. An attempt that has lost its lease may write at any time."""

    def __init__(self, program, entries):
        self.program, self.attempts = program, collections.defaultdict(list)
        for entry in entries:
            self.attempts[entry["what"]].append(entry["attempt"])
        keys = {(entry["what"], entry["key"]) for entry in entries}
        assert len(keys) == len(self.attempts) == len({key for _, key in keys}), "each step has one key of its own"
        assert all(len(set(numbers)) == len(numbers) for numbers in self.attempts.values()), "no attempt runs twice"

    def acted(self, node):
        return any(path[-1]["name"] in self.attempts for path in paths(node))

    def winners(self, race):
        return [part for part in race["parts"] if f"{race['name']}:{part['name']}" in self.attempts]

    def is_done(self, node):
        match node["kind"]:
            case "step":
                return node["name"] in self.attempts
            case "unawaited":
                return True
            case "race":
                return any(map(self.is_done, self.winners(node)))
        return all(map(self.is_done, node.get("parts", [])))

    def check_effects(self):
        """What holds also for cancelled runs and for the losers of races."""
        for *_, node in paths(self.program):
            match node["kind"]:
                case "race":
                    assert len(self.winners(node)) <= 1, node
                case "sequence":
                    assert all(self.is_done(first) for first, later in itertools.combinations(node["parts"], 2) if self.acted(later)), node
                case "map":
                    for index, part in enumerate(node["parts"]):
                        assert not self.acted(part) or sum(not self.is_done(one) for one in node["parts"][:index]) < node["limit"], node
                case "saga" if self.acted(node) and (fails(node) or not self.is_done(node)):
                    assert node["name"] in self.attempts, f"{node} has not compensated"

    def check_listed(self, run, entries):
        """A run of the program, as a list shows it. It sets its progress before the step that it names."""
        nodes = {path[-1]["name"]: path[-1] for path in paths(self.program)}
        name = run.id.rpartition("/")[2]
        assert run.attributes.get("Node") == (name if nodes.get(name, {}).get("labelled") else None), run
        if run.progress is not None or any(one["id"] == run.id and nodes.get(one["what"], {}).get("shows") for one in entries):
            assert nodes[run.progress["step"]]["shows"], run

    def expected(self, node):
        """The result of a run that has completed. No attempt follows the one that is recorded."""
        assert self.is_done(node), node
        match node["kind"]:
            case "step":
                return [node["name"], max(self.attempts[node["name"]])]
            case "sleep":
                return None
            case "unawaited":
                assert self.is_done(node["parts"][0]), f"the return has not waited for {node}"
                return None
            case "signal":
                return node["name"]
            case "race":
                return self.expected({"kind": "step", "name": f"{node['name']}:{self.winners(node)[0]['name']}"})
            case "cancel":
                return "Cancelled"
            case "limited":
                # The first entry of a step precedes its completion, whatever other attempts write later.
                order = list(self.attempts)
                first, second = sorted([order.index(step["name"]) for step in part["parts"]] for part in node["parts"])
                assert max(first) < min(second), f"the children of {node} have overlapped"
            case "saga" if fails(node):
                return "compensated"
            case "saga" | "child":
                assert node["name"] not in self.attempts, f"{node} has compensated without a reason"
                return self.expected(node["parts"][0])
        return [self.expected(part) for part in node["parts"]]
