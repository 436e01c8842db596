"""Shrinks cases that break a rule. One round plays many smaller candidates of all of them at once."""

import copy
import json
import random

from contract import programs

CANDIDATE_COUNT = 30
# A candidate counts only if all its copies break the rule, so that a stored case does not depend on luck.
COPY_COUNT = 2
ROUND_COUNT_MAX = 6
REDUCTION_COUNTS = 1, 1, 2, 3, 5, 8, 13
_OPTIONAL_FIELDS = "undo", "name", "swallows", "detached", "joins", "again", "edit"


def size(case):
    """Actions that race with a disturbance count more than those before or within it."""
    racing = sum(action["at"].endswith("busy") for action in case["script"])
    return len(json.dumps(case)) + 40 * len(case["stages"]) + 20 * racing


def _reduce_program(case, chance):
    sequence = chance.choice([one for one in programs.sequences(case["program"]) if one])
    index = chance.randrange(len(sequence))
    node, draw = sequence[index], chance.random()
    if draw < 0.6:
        del sequence[index]
    elif programs.blocks(node) and draw < 0.9:
        sequence[index : index + 1] = chance.choice(programs.blocks(node))
    elif node["op"] == "step" and draw < 0.8:
        sequence[index] = {field: node[field] for field in ("op", "label", "name", "undo", "edit") if field in node} | {
            "does": "succeed"
        }
    elif fields := [field for field in _OPTIONAL_FIELDS if field in node and (field != "edit" or node["op"] != "pair")]:
        del node[chance.choice(fields)]


def _reduce_script(case, chance):
    script, stages, draw = case["script"], case["stages"], chance.random()
    if draw < 0.4 and len(script) > 1:
        del script[chance.randrange(1, len(script))]
    elif draw < 0.6:
        action = chance.choice(script)
        action["at"] = action["at"].replace("busy", chance.choice(["ahead", "during"]))
    elif draw < 0.7:
        case.pop("timeout", None)
    else:
        case["stages"] = ["calm"] if draw < 0.8 else chance.choice([stages[1:], stages[:-1]]) or stages
        for action in script:
            stage, when = action["at"].split()
            if stage not in case["stages"]:
                is_early = programs.STAGES.index(stage) < programs.STAGES.index(case["stages"][0]) and draw >= 0.8
                action["at"] = (
                    f"{case['stages'][0]} ahead" if is_early else f"{case['stages'][-1]} {when if draw < 0.8 else 'during'}"
                )


def _repair(case):
    """Drops the actions for gates that are gone, and orders the others. Returns whether the case is still valid."""
    gates = {node["label"] for node in programs.walk(case["program"]) if programs.is_gate(node)}
    moments = [f"{stage} {when}" for stage in case["stages"] for when in programs.TIMES]
    case["script"] = sorted(
        (one for one in case["script"] if one.get("gate") in {None, *gates}), key=lambda one: moments.index(one["at"])
    )
    has_deploy = case["stages"][-1] in ("deploy", "rollback")
    return case["program"] and case["script"][0]["do"] == "start" and (has_deploy or not programs.edited(case["program"]))


def candidates(case, chance):
    found = {}
    for _ in range(20 * CANDIDATE_COUNT):
        smaller = copy.deepcopy(case)
        for _ in range(chance.choice(REDUCTION_COUNTS)):
            if smaller["program"]:
                chance.choice([_reduce_program, _reduce_program, _reduce_script])(smaller, chance)
        if _repair(smaller) and size(smaller) < size(case):
            found[json.dumps(smaller)] = smaller
        if len(found) == CANDIDATE_COUNT:
            break
    return list(found.values())


def shrink(failures, play):
    """`failures` has a case for each broken rule, and `play` gives the results of cases. Returns the smallest case for each rule."""
    smallest, chance, active = dict(failures), random.Random(0), set(failures)
    for _ in range(ROUND_COUNT_MAX):
        tried = [(rule, one) for rule in sorted(active) for one in candidates(smallest[rule], chance)]
        if not tried:
            break
        results, active = play([case for _, case in tried for _ in range(COPY_COUNT)]), set()
        for number, (rule, case) in enumerate(tried):
            copies = results[COPY_COUNT * number : COPY_COUNT * (number + 1)]
            if all(one.violation and one.violation.rule == rule for one in copies) and size(case) < size(smallest[rule]):
                smallest[rule] = case
                active.add(rule)
    return smallest
