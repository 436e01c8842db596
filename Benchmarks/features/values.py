"""Draws the values of a row as JSON, so that every system gets the same, and no SDK can be tuned to one shape."""

import datetime
import random
import string
import uuid
from collections.abc import Callable
from typing import Any

STAGE_COUNT = 5
# Each is one UTF-16 unit, so all languages agree on the length of a text.
RARE_CHARACTERS = 'äéñßж語"\\\n'


class Values:
    """The constructor draws the shapes, which therefore are the same at both sizes of a row."""

    def __init__(self, seed: int) -> None:
        self.random = draw = random.Random(seed)
        letters = 8 * string.ascii_lowercase + "".join(draw.sample(RARE_CHARACTERS, draw.randint(0, 3)))
        self.words = ["".join(draw.choices(letters, k=draw.randint(2, 10))) for _ in range(500)]
        self.noted_share, self.decimal_places, self.label_count = draw.uniform(0, 0.3), draw.randint(1, 4), draw.randint(0, 3)
        kinds: list[Callable[[], object]] = [
            self.word,
            draw.random,
            lambda: draw.randrange(10**6),
            lambda: draw.choice([True, False, None]),
            lambda: draw.choices(self.words, k=draw.randint(0, 3)),
            lambda: {"unit": self.word(), "count": draw.randrange(100)},
        ]
        self.fields = {f"{self.word()}_{index}": kind for index, kind in enumerate(draw.sample(kinds, draw.randint(3, 4)))}

    def word(self) -> str:
        return self.random.choice(self.words)

    def text(self, length: int) -> str:
        return " ".join(self.random.choices(self.words, k=length // 3 + 1))[:length]

    def line(self) -> dict[str, Any]:
        draw = self.random
        price = f"{draw.uniform(0, 500):.{self.decimal_places}f}"
        note = {"note": self.word()} if draw.random() < self.noted_share else {}
        return {"sku": f"{self.word()}-{draw.randrange(1000)}", "quantity": draw.randint(1, 9), "price": price, **note}

    def order(self, line_count: int) -> dict[str, Any]:
        draw = self.random
        zone = datetime.timezone(datetime.timedelta(hours=draw.randint(-8, 8)))
        return {
            "id": str(uuid.UUID(int=draw.getrandbits(128), version=4)),
            "placed": datetime.datetime.fromtimestamp(draw.randrange(10**9, 2 * 10**9), zone).isoformat(),
            "address": {"street": self.text(20), "city": self.word(), "zip": str(draw.randrange(10**4, 10**5))},
            "labels": {self.word(): self.word() for _ in range(self.label_count)},
            "lines": [self.line() for _ in range(line_count)],
            "stage": 0,
        }

    def of(self, function: str, size: int) -> dict[str, Any]:
        """The function's `input`, its `expected` result, and the large value that its step returns, if it has one."""
        match function:
            case "process":
                order = self.order(size)
                return {"input": order, "expected": order | {"stage": STAGE_COUNT}}
            case "models":
                lines = [self.line() for _ in range(size)]
                return {"input": size, "expected": sum(line["quantity"] for line in lines), "lines": lines}
            case "records":
                records = [{"id": index} | {name: kind() for name, kind in self.fields.items()} for index in range(size)]
                return {"input": size, "expected": sum(range(size)), "records": records}
            case "text":
                return {"input": size, "expected": size, "text": self.text(size)}
            case "echo":
                return dict.fromkeys(("input", "expected"), self.text(size))
        return {"input": size, "expected": size}
