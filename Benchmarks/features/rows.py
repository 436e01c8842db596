"""What `make bench NAME=features` measures: each row's work, its sizes, its concurrency, and the interfaces that have it."""

import dataclasses
import enum

PYTHON, BLOCKING, TYPESCRIPT, SWIFT, HTTP, CLI, DBOS = "python", "blocking", "typescript", "swift", "http", "cli", "dbos"
INTERFACES = PYTHON, BLOCKING, TYPESCRIPT, SWIFT, HTTP, CLI, DBOS
# Where the worker does nearly all the work, further clients would show nothing new.
SDKS = frozenset({PYTHON, TYPESCRIPT, SWIFT})
WORKERS = SDKS | {DBOS}
ALL = frozenset(INTERFACES)
# Each call of the command line is a process.
CLI_CALLER_COUNT_MAX = 2


class Other(enum.Enum):
    """The second size of a row."""

    LARGER = "10 × size"
    # For rows whose larger size would be near a limit.
    SMALLER = "size ÷ 10"
    CROWDED = "10 × callers"


LARGER, SMALLER, CROWDED = Other


@dataclasses.dataclass(frozen=True)
class Row:
    work: str
    # What a caller does again and again, which feature_load.py defines, and the function that it uses.
    operation: str
    function: str
    size: int
    # Callers at once, if they are tasks, and if they are threads. DBOS has threads, and is slower with more.
    tasks: int
    threads: int
    other: Other
    interfaces: frozenset[str]
    # Whether an operation counts `size` times in the rate.
    per_item: bool = False
    # The least ratio of the async Python SDK to DBOS.
    target: float | None = None

    def load(self, interface: str, is_usual: bool) -> tuple[int, int]:
        """The size and the callers."""
        size, callers = self.size, self.tasks if interface in SDKS else self.threads
        if interface == CLI:
            callers = min(callers, CLI_CALLER_COUNT_MAX)
        others = {LARGER: (10 * size, callers), SMALLER: (size // 10, callers), CROWDED: (size, 10 * callers)}
        return (size, callers) if is_usual else others[self.other]


ROWS = {
    "one": Row("runs of 1 step", "run", "sequence", 1, 50, 4, CROWDED, ALL, target=2),
    "ten": Row("runs of {} steps", "run", "sequence", 10, 50, 4, LARGER, WORKERS, target=2),
    "threads": Row("runs of {} steps in threads", "run", "threads", 10, 50, 4, LARGER, WORKERS - {TYPESCRIPT, SWIFT}, target=2),
    "alone": Row("runs of {} steps, one at a time", "run", "sequence", 10, 1, 1, LARGER, ALL, target=2),
    "order": Row("orders of {} lines through 5 steps", "run", "process", 10, 50, 4, LARGER, ALL, target=2),
    "models": Row("results of {} models", "run", "models", 2000, 4, 4, SMALLER, WORKERS, target=1.5),
    "records": Row("results of {} dicts", "run", "records", 2000, 4, 4, SMALLER, WORKERS - {SWIFT}, target=1.5),
    "text": Row("results of {} characters", "run", "text", 480_000, 4, 4, SMALLER, WORKERS, target=2),
    "echo": Row("runs that return their {} characters", "run", "echo", 20_000, 4, 4, LARGER, ALL),
    "long": Row("steps, {} in a row", "run", "sequence", 2000, 1, 1, SMALLER, WORKERS, per_item=True, target=2),
    "parallel": Row("steps, {} at once", "run", "parallel", 300, 1, 1, LARGER, WORKERS, per_item=True, target=2),
    "queued": Row("steps, {} in a step queue", "run", "queued", 100, 1, 1, LARGER, WORKERS, per_item=True),
    "saga": Row("sagas that undo {} steps", "run", "saga", 5, 20, 4, LARGER, SDKS),
    "timers": Row("timers, {} of 1 ms in a row", "run", "timers", 10, 50, 4, LARGER, WORKERS, per_item=True),
    "children": Row("children, {} in a row", "run", "children", 20, 8, 4, LARGER, WORKERS, per_item=True, target=2),
    "map": Row("items of a map of {}", "run", "mapped", 1000, 1, 1, LARGER, WORKERS, per_item=True, target=2),
    "limited": Row("runs under a limit of 20", "run", "limited", 1, 50, 50, CROWDED, WORKERS, target=2),
    "signals": Row("signals, {} to a run", "signal", "signals", 20, 16, 8, LARGER, ALL, per_item=True, target=2),
    "updates": Row("updates, {} to a run", "update", "tally", 20, 8, 4, LARGER, ALL - {DBOS}, per_item=True),
    "queries": Row("queries of a waiting run", "query", "waiting", 1, 16, 4, CROWDED, ALL),
    "stream": Row("values, {} in a stream", "stream", "speak", 500, 4, 4, LARGER, WORKERS | {BLOCKING}, per_item=True, target=2),
    "keys": Row("calls of {} objects in turn", "call", "add", 1000, 50, 4, CROWDED, ALL),
    "hot": Row("calls of one object", "call", "add", 1, 50, 4, CROWDED, ALL - {DBOS}),
    "reads": Row("reads of an object", "read", "add", 1, 16, 4, CROWDED, ALL),
    "result": Row("results of an ended run", "result", "sequence", 1, 16, 4, CROWDED, ALL, target=2),
    "list": Row("pages of {} runs", "page", "sequence", 50, 4, 4, LARGER, ALL, target=2),
    "starts": Row("starts without a worker", "start", "unserved", 1, 50, 4, CROWDED, ALL, target=2),
}
