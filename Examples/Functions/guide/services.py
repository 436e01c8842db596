"""Stand-ins for the services that the examples call. They list their effects in `journal`."""

from collections.abc import AsyncIterator
from dataclasses import dataclass

journal: list[str] = []


@dataclass
class RateResponse:
    status: int
    rate: float = 0
    retry_after_seconds: int = 0


class Bank:
    def __init__(self) -> None:
        self.charges: dict[str, int] = {}

    def charge(self, cents: int, *, idempotency_key: str) -> str:
        if idempotency_key not in self.charges:
            self.charges[idempotency_key] = cents
            journal.append(f"charged {cents}")
        return f"receipt for {self.charges[idempotency_key]}"

    def refund(self, *, charge_key: str | None) -> None:
        """Also blocks the key, so that a charge that arrives late has no effect."""
        if charge_key:
            if cents := self.charges.get(charge_key):
                journal.append(f"refunded {cents}")
            self.charges[charge_key] = 0

    def exchange_rate(self, currency: str) -> RateResponse:
        return RateResponse(200, rate=2)


class Warehouse:
    def __init__(self) -> None:
        self.reservations: dict[str, str | None] = {}

    def reserve(self, item: str, *, idempotency_key: str) -> str:
        if idempotency_key not in self.reservations:
            self.reservations[idempotency_key] = item
            journal.append(f"reserved {item}")
        return f"reservation of {item}"

    def release(self, *, reservation_key: str | None) -> None:
        """Releases only what this key has reserved. Also blocks the key, so that a reservation that arrives late has no effect."""
        if reservation_key:
            if item := self.reservations.get(reservation_key):
                journal.append(f"released {item}")
            self.reservations[reservation_key] = None

    def count(self, shelf: str) -> int:
        return 10

    def delivery_days(self, country: str) -> int:
        return 2


class Model:
    async def generate(self, question: str) -> AsyncIterator[str]:
        for token in "It ", "ships ", "today.":
            yield token


def send_mail(text: str) -> None:
    journal.append(f"mailed {text}")


bank = Bank()
warehouse = Warehouse()
model = Model()
