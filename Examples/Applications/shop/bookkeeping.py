"""The shop's database, and the steps that change it. Run this file to create the tables."""

import os
from pathlib import Path

import raftoral
from sqlalchemy import URL, create_engine, func, select
from sqlalchemy.orm import DeclarativeBase, Mapped, mapped_column, sessionmaker

DATA = Path(os.environ.get("DATA", "."))
engine = create_engine(URL.create("sqlite", database=str(DATA / "shop.sqlite")), connect_args={"timeout": 60})
Session = sessionmaker(engine)


class Base(DeclarativeBase):
    pass


class Entry(Base):
    """A step may run twice, so its idempotency key is the primary key. Of two overlapping attempts, one fails to commit."""

    __tablename__ = "entries"

    key: Mapped[str] = mapped_column(primary_key=True)
    run_id: Mapped[str]
    kind: Mapped[str]
    customer: Mapped[str] = mapped_column(default="")
    cents: Mapped[int] = mapped_column(default=0)


def book(kind: str, customer: str, cents: int = 0) -> None:
    attempt = raftoral.attempt()
    with Session.begin() as session:
        if not (entry := session.get(Entry, attempt.key)):
            session.add(Entry(key=attempt.key, run_id=attempt.workflow_id, kind=kind, customer=customer, cents=cents))
        elif entry.kind == "refunded":
            raise raftoral.Failed("this charge was refunded: place the order again")


def charge(customer: str, cents: int) -> None:
    book("charged", customer, cents)


def refund(_: None) -> None:
    # It takes the charge's key even if that has no entry, so an attempt that arrives late cannot charge.
    attempt = raftoral.attempt()
    with Session.begin() as session:
        session.merge(Entry(key=attempt.undone_key, run_id=attempt.workflow_id, kind="refunded"))


def ship(customer: str) -> None:
    if (DATA / "carrier-down").exists():
        raise ConnectionError("the carrier does not respond")
    book("shipped", customer)


def write_statement(customer: str) -> None:
    with Session() as session:
        total = session.scalar(select(func.sum(Entry.cents)).where(Entry.customer == customer, Entry.kind == "charged"))
    book("statement", customer, total or 0)


if __name__ == "__main__":
    Base.metadata.create_all(engine)
