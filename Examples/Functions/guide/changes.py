"""The examples of docs/functions/changing-code.md, and the replay in testing.md."""

import raftoral

from .services import send_mail
from .steps import charge

app = raftoral.App("orders", build="1.1")


@app.function
async def order(ctx: raftoral.Context, cents: int) -> str:
    receipt = await ctx.step(charge, cents)
    if ctx.patched("mail-receipt"):
        await ctx.step(send_mail, receipt)
    await ctx.receive("packed", timeout=3600)
    return receipt


async def mail_receipt(ctx: raftoral.Context, receipt: str) -> None:
    ctx.deprecate_patch("mail-receipt")
    await ctx.step(send_mail, receipt)


async def fixed_order(ctx: raftoral.Context, cents: int) -> None:
    receipt = await ctx.options(former_names=["authorize"]).step(charge, cents)
    if ctx.patched("add-mail", step="send_mail", id=receipt):
        await ctx.options(id=receipt).step(send_mail, receipt)


def check_deploy() -> None:
    app.check(namespace="default")


def check_replay() -> None:
    count = raftoral.testing.replay(app, "runs.jsonl")
    print(f"{count} runs replay")


async def mail_receipts(ctx: raftoral.Context, receipts: list[str]) -> None:
    ctx.allow_new_arguments()
    for receipt in receipts:
        await ctx.step(send_mail, receipt.upper())
