"""The shop books each order once, through a kill, an outage and a deploy."""

import contextlib
import sqlite3

from support.nodes import wait_for

CUSTOMER = "O'Hara"


def place(shop, id, customer=CUSTOMER):
    shop.http.put(f"/orders/{id}", json={"customer": customer, "cents": 900}).raise_for_status()


def decide(shop, id, approved=True):
    shop.http.post(f"/orders/{id}/approval", params={"approved": approved}).raise_for_status()


def get(shop, path, **query):
    return shop.http.get(path, params=query).raise_for_status().json()


def ledger(shop):
    with contextlib.closing(sqlite3.connect(shop.data / "shop.sqlite", timeout=60)) as database:
        return sorted(database.execute("SELECT run_id, kind, cents FROM entries"))


def test_each_order_is_booked_once_through_a_kill_an_outage_and_a_deploy(deployment):
    shop = deployment("shop")
    # The first process hangs between the commit of a charge and its report.
    booking = 'book("charged", customer, cents)'
    shop.edit("bookkeeping.py", booking, hanging := f'{booking}; __import__("time").sleep(3600)')
    shop.up()
    ids = [f"order-{number:02}" for number in range(12)]
    place(shop, ids[0])
    wait_for("the charge", lambda: ledger(shop))
    shop.kill("web")
    shop.edit("bookkeeping.py", hanging, booking)
    with shop.outage():
        shop.start("web")
        assert shop.http.get("/").is_success
    for id in ids:
        place(shop, id)
    place(shop, "rejected", "grace")
    assert shop.http.put("/orders/rejected", json={"customer": "eve", "cents": 900}).status_code == 409

    first = get(shop, "/orders", customer=CUSTOMER)
    second = get(shop, "/orders", customer=CUSTOMER, after=first["cursor"])
    assert sorted(order["id"] for order in first["orders"] + second["orders"]) == ids
    assert (first["count"], len(first["orders"]), second["cursor"]) == (12, 10, None)
    assert [shop.http.get(path).status_code for path in ("/orders?after=x", "/orders/none")] == [400, 404]

    (shop.data / "carrier-down").touch()
    for _ in range(2):
        decide(shop, ids[0])
    assert shop.http.post(f"/orders/{ids[0]}/approval", params={"approved": False}).status_code == 409
    [step] = wait_for("the pause", lambda: [step for step in get(shop, f"/orders/{ids[0]}")["steps"] if step["pause"]])
    assert get(shop, f"/orders/{ids[0]}")["steps"][0]["attempt"] > 1
    (shop.data / "carrier-down").unlink()

    shop.edit("shop.py", "import charge", "import book, charge")
    shop.edit("shop.py", 'ctx.set_progress("shipped")', 'await ctx.step(book, "thanked", order.customer); ctx.set_progress("thanked")')
    shop.edit("shop.py", "attempts=2", "attempts=10")
    shop.deploy()
    for _ in range(2):
        shop.http.post(f"/orders/{ids[0]}/retry", params={"pause": step["pause"]}).raise_for_status()
    for id in ids[1:]:
        decide(shop, id)
    with shop.outage():
        assert shop.http.get("/").is_success
    decide(shop, "rejected", False)
    wait_for("the end of all orders", lambda: get(shop, "/orders", status="running")["count"] == 0)
    booked = [(id, *entry) for id in ids for entry in (("charged", 900), ("shipped", 0), ("thanked", 0))]
    assert ledger(shop) == [*booked, ("rejected", "refunded", 900)]
    assert {order["progress"] for order in get(shop, "/orders", status="completed")["orders"]} == {"thanked"}

    shop.http.put(f"/statements/{CUSTOMER}").raise_for_status()
    shop.command("schedule", "trigger", f"statement-{CUSTOMER}")
    wait_for("the statement", lambda: ledger(shop)[-1][1:] == ("statement", 12 * 900))


def test_one_command_starts_the_shop(deployment):
    shop = deployment("shop")
    with shop.one_command():
        place(shop, "first")
        wait_for("the payment", lambda: get(shop, "/orders/first")["progress"] == "paid")
