"""The tables of `make bench NAME=features`. A ratio is the median of the rounds' ratios, because each round has other values."""

import collections
import dataclasses
import statistics
from typing import NamedTuple

from harness.measure import table
from throughput.workflows import Figures, number

from features.rows import DBOS, PYTHON, ROWS, SMALLER

RELEASE_RATIO_MIN = 0.95
GROWTH_MAX = 13
MEAN_RATIO_MIN = 6.5


class Case(NamedTuple):
    row: str
    interface: str
    is_release: bool = False
    is_usual: bool = True


@dataclasses.dataclass
class Results:
    # By case and round.
    figures: dict[Case, dict[int, Figures]] = dataclasses.field(default_factory=lambda: collections.defaultdict(dict))
    # The bounds that the printed figures miss.
    misses: list[str] = dataclasses.field(default_factory=list)

    def values(self, case: Case, key: str) -> list[float]:
        return [figures[key] for figures in self.figures[case].values()]

    def median(self, case: Case, key: str) -> float | None:
        return statistics.median(values) if (values := self.values(case, key)) else None

    def ratio(self, case: Case, base: Case, key: str = "rate") -> float | None:
        ours, theirs = self.figures[case], self.figures[base]
        ratios = [ours[turn][key] / theirs[turn][key] for turn in ours if turn in theirs]
        return statistics.median(ratios) if ratios else None

    def growth(self, usual: Case, key: str) -> float | None:
        """How many times the processor time ten times the work takes."""
        row, other = ROWS[usual.row], usual._replace(is_usual=False)
        small, large = (other, usual) if row.other is SMALLER else (usual, other)
        size_ratio = row.load(usual.interface, large.is_usual)[0] / row.load(usual.interface, small.is_usual)[0]
        each = self.ratio(large, small, key)
        return each and 10 * each / size_ratio

    def judged(self, what: str, value: float | None, least: float = 0, most: float = float("inf")) -> str:
        if value is None or least <= value <= most:
            return cell(value)
        self.misses.append(f"{what} is {number(value)}, and its bound {least or most:g}")
        return f"{number(value)} !"

    def cells(self, case: Case) -> dict[str, str]:
        row, name = ROWS[case.row], f"{case.interface}, {case.row}:"
        peer, other, rates = Case(case.row, DBOS), case._replace(is_usual=False), self.values(case, "rate")
        target = row.target if case.interface == PYTHON else None

        def to_release(ours: Case, what: str) -> str:
            return self.judged(f"{name} {what}", self.ratio(ours, ours._replace(is_release=True)), RELEASE_RATIO_MIN)

        def growth(key: str, what: str) -> str:
            return self.judged(f"{name} the growth of the {what}", self.growth(case, key), most=GROWTH_MAX)

        return {
            "row": f"{case.row}: {row.work.format(f'{row.size:,}')}",
            "a second": cell(self.median(case, "rate")),
            "range": f"{number(min(rates))}–{number(max(rates))}" if len(rates) > 1 else "",
            "÷ DBOS": self.judged(f"{name} the ratio to DBOS", self.ratio(case, peer), target or 0) if case != peer else "",
            "÷ release": to_release(case, "the ratio to the release"),
            "p50 ms": cell(self.median(case, "p50")),
            "server ms": cell(self.median(case, "cpu")),
            "worker ms": cell(self.median(case, "worker")),
            "other size": row.other.value if self.figures[other] else "",
            "… a second": cell(self.median(other, "rate")),
            "… ÷ release": to_release(other, "the ratio to the release at the other size"),
            "server's growth": growth("cpu", "server"),
            "worker's growth": growth("worker", "worker"),
        }

    def print_interface(self, interface: str, rows: list[str]) -> None:
        cases = [Case(row, interface) for row in rows]
        lines = [self.cells(case) for case in cases if self.figures[case] or self.figures[case._replace(is_usual=False)]]
        if not lines:
            return
        print(f"\n{interface}")
        titles = [title for title in lines[0] if any(line[title] for line in lines)]
        table(titles, [[line[title] for title in titles] for line in lines])
        to_dbos = {case.row: self.ratio(case, Case(case.row, DBOS)) for case in cases if interface != DBOS}
        summarize("DBOS", to_dbos)
        if interface == PYTHON:
            targeted = {name: to_dbos.get(name) for name, row in ROWS.items() if row.target}
            if all(targeted.values()):
                self.judged("python: the mean ratio to DBOS", summarize("DBOS, rows with a target", targeted), MEAN_RATIO_MIN)
        summarize("release", {case.row: self.ratio(case, case._replace(is_release=True)) for case in cases})


def cell(value: float | None) -> str:
    return "" if value is None else number(value)


def summarize(base: str, ratios: dict[str, float | None]) -> float | None:
    """Prints the geometric mean and the worst row, and returns the mean."""
    if not (known := {row: ratio for row, ratio in ratios.items() if ratio}):
        return None
    mean, worst = statistics.geometric_mean(known.values()), min(known, key=known.__getitem__)
    print(f"÷ {base}: geometric mean of {len(known)} rows {number(mean)}; the worst is {worst}, with {number(known[worst])}.")
    return mean
