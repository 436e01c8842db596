"""Steps that use the ORM. Each has one attempt, so that no retry hides a bad connection."""

import asyncio
from concurrent.futures import ThreadPoolExecutor

import raftoral
from asgiref.sync import sync_to_async
from django.db import connection, models, transaction

app = raftoral.App("notes", lease=120, on_max_attempts="fail")
own_thread = ThreadPoolExecutor(1)


class Note(models.Model):
    text = models.TextField()

    class Meta:
        app_label, db_table = "notes", "notes"


def plain(text):
    Note.objects.create(text=text)


async def awaited(text):
    await Note.objects.acreate(text=text)
    # Other steps end while this cursor is open.
    assert text in [note.text async for note in Note.objects.aiterator(chunk_size=10)]


async def in_threads(text):
    await asyncio.to_thread(plain, text)
    await sync_to_async(plain, thread_sensitive=False)(text)
    await asyncio.get_running_loop().run_in_executor(None, plain, text)


async def in_own_thread(text):
    await sync_to_async(plain, thread_sensitive=False, executor=own_thread)(text)


async def endless(text):
    await Note.objects.acreate(text=text)
    await asyncio.Event().wait()


def unfinished(text):
    transaction.atomic().__enter__()
    plain(text)
    raise raftoral.Failed("the transaction is open")


def unclosable(text):
    plain(text)
    connection.close = lambda: 1 / 0


@app.function
async def write(ctx, kind, text):
    await ctx.options(attempts=1).step(globals()[kind], text)


@app.function
async def echo(ctx, value):
    return value


@app.function
async def wait(ctx):
    return await ctx.receive("go")
