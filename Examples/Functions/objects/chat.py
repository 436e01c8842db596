"""A chat session answers one message at a time, streams each answer, and forgets a conversation that is idle."""

import asyncio
from dataclasses import dataclass, field
from datetime import timedelta

import raftoral

app = raftoral.App("chat")
IDLE = timedelta(minutes=30)
# Each call stores the whole state, so it must stay small.
MESSAGE_COUNT_MAX = 40


@dataclass
class Session:
    messages: list[str] = field(default_factory=list)
    timer_id: str = ""


sessions = app.object("Session", Session)


async def ask_model(messages: list[str]) -> str:
    """Stands in for a language model."""
    words = f"You have said: {', '.join(messages[::2])}".split()
    for word in words:
        raftoral.attempt().emit(word)
    return " ".join(words)


@sessions.method
async def say(ctx: raftoral.ObjectContext[Session], text: str) -> str:
    """Further messages wait while the model answers. If the call is cancelled, the session keeps neither text."""
    answer = await ctx.step(ask_model, [*ctx.state.messages, text])
    ctx.state.messages = [*ctx.state.messages, text, answer][-MESSAGE_COUNT_MAX:]
    ctx.state.timer_id = await ctx.start_child(forget.of(ctx.key).options(delay=IDLE))
    return answer


@sessions.method
async def forget(ctx: raftoral.ObjectContext[Session]) -> None:
    if ctx.id == ctx.state.timer_id:
        ctx.clear()


async def main() -> None:
    async with app.serve():
        for call in [await say.of("ada").start(text) for text in ("hello", "goodbye")]:
            async for chunk in call.stream():
                print(chunk.value if chunk.kind == "value" else f"[{chunk.kind}]", end=" ", flush=True)
            print()
        print(f"the session has {len((await sessions.read('ada')).messages)} messages")


if __name__ == "__main__":
    asyncio.run(main())
