import time
from datetime import timedelta

import raftoral
from django.db import transaction
from django.db.models import F
from raftoral.django import client

from .models import Customer, Job

app = raftoral.App("reports")


def render(job_id: str) -> int:
    """Stands in for slow work that is safe to repeat. Returns its price."""
    Job.objects.filter(id=job_id).exclude(status="done").update(status="running")
    pages: int = Job.objects.get(id=job_id).pages
    time.sleep(pages)
    return 10 * pages


def bill(job_id: str, cents: int) -> None:
    with transaction.atomic():
        # Only one attempt changes the status, so only one bills.
        if Job.objects.filter(id=job_id).exclude(status="done").update(status="done"):
            Customer.objects.filter(job=job_id).update(billed_cents=F("billed_cents") + cents)


@app.function(key=lambda customer, job_id: customer, limit=10, limit_per_key=2)
async def report(ctx: raftoral.Context, customer: str, job_id: str) -> None:
    cents = await ctx.step(render, job_id)
    await ctx.step(bill, job_id, cents)


def start_new_jobs() -> None:
    """Makes up for starts that a crash or an outage has lost. An id that has a run starts no second one."""
    for job in Job.objects.filter(status="new").order_by("created")[:1_000]:
        client(app).start(report.options(id=f"report-{job.id}"), job.customer_id, job.id)
        Job.objects.filter(id=job.id, status="new").update(status="queued")


@app.function(schedule=timedelta(minutes=1))
async def sweep(ctx: raftoral.Context) -> None:
    # A sweep that waits would hold back the later ones.
    await ctx.options(attempts=3, on_max_attempts="fail").step(start_new_jobs)
