"""The examples of docs/functions/runs.md."""

import raftoral

from .services import send_mail

app = raftoral.App("reports")


@app.function(overlap="once")
async def report(ctx: raftoral.Context, readers: list[str]) -> None:
    for done, reader in enumerate(readers, 1):
        await ctx.options(attempts=2).step(send_mail, f"a report for {reader}")
        ctx.set_progress({"done": done})


async def sent_count(id: str) -> int:
    progress = await report.handle(id).progress()
    return int(progress["done"]) if progress else 0


async def request(customer: str, readers: list[str]) -> raftoral.Handle[None]:
    return await report.options(attributes={"Customer": customer}).start(readers)


async def cancel_all(customer: str) -> None:
    async for run in report.list(status="running", where={"Customer": customer}):
        await report.handle(run.id).cancel()


async def overview(customer: str, after: str | None = None) -> dict[str, object]:
    runs, cursor = await report.page(where={"Customer": customer}, size=20, after=after)
    return {"runs": runs, "cursor": cursor, "total": await report.count(where={"Customer": customer})}


async def explain(id: str) -> list[str]:
    run = await report.handle(id).describe()
    return [run.wait.message if run.wait else run.status, *(f"{step.name}: {step.status}" for step in run.steps)]


async def answer(id: str, pause: str, choice: str) -> None:
    if choice == "try again":
        await report.handle(id).retry_step(pause)
    elif choice == "sent by hand":
        await report.handle(id).complete_step(pause, None)
    elif choice == "give up":
        await report.handle(id).fail_step(pause)


async def subscribe(customer: str, readers: list[str]) -> None:
    labelled = report.options(attributes={"Customer": customer})
    schedule = await labelled.schedule(f"report-{customer}", "0 9 * * MON", readers)
    await schedule.trigger()


async def set_vacation(customer: str, is_away: bool) -> None:
    schedule = report.schedule_handle(f"report-{customer}")
    await (schedule.pause() if is_away else schedule.resume())


async def unsubscribe(customer: str) -> None:
    await report.schedule_handle(f"report-{customer}").delete()
