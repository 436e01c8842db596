"""An order, its steps, and the worker that runs them."""

from datetime import timedelta

import raftoral

app = raftoral.App("store")
CARRIERS = {"US": "UPS", "DE": "DHL"}


def record(action: str) -> None:
    """Stands in for a payment provider and a mail server."""
    with open("store.log", "a") as log:
        print(raftoral.attempt().workflow_id, action, file=log)


def charge() -> None:
    record("charged")


def refund() -> None:
    record("refunded")


def send_receipt() -> None:
    record("receipt sent")


def ship(country: str, kilos: int) -> str:
    if kilos > 30:
        raise raftoral.Failed("no carrier takes over 30 kg", type="TooHeavy")
    return f"shipped by {CARRIERS[country]}"


@app.function
async def order(ctx: raftoral.Context, country: str) -> str:
    await ctx.step(charge)
    try:
        kilos = await ctx.receive("packed", int, timeout=timedelta(days=30))
    except raftoral.TimedOut:
        await ctx.step(refund)
        return "refunded"
    return await ctx.options(attempts=2).step(ship, country, kilos)


if __name__ == "__main__":
    print("The worker is starting. Press Ctrl+C to stop it.", flush=True)
    app.run("127.0.0.1:7233")
