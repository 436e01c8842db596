"""Calls to whichever node answers: it keeps the links and the token, repeats calls, and applies the codec."""

import asyncio
import contextvars
import random
import weakref
from collections.abc import AsyncIterator, Callable, Coroutine
from typing import Any, TypeVar

from google.protobuf.message import DecodeError, Message

from .._errors import CallError, log
from . import schema as pb
from .codec import convert, decoder
from .http2 import HTTP2Link
from .link import UNSENT, Link, Peers
from .names import BACKLOG_REASON, SWITCH_REASON
from .pace import POLL_METHODS, SLOW_SECONDS, UNPACED_METHODS, Pace
from .pool import Method, Request, Response
from .references import REFERENCE_ENCODING
from .settings import Settings
from .statuses import reason_in, refuses_size
from .transfers import Transfers

# The connections of one client. Further calls wait for room.
LINK_COUNT_MAX = 200
# How often the token is fetched again. A refused one is fetched at once.
TOKEN_SECONDS = 30
# The node is left after so many answers `UNAVAILABLE` in a row.
UNAVAILABLE_COUNT_MAX = 3
# The time between two connections while no node works. It grows as in gRPC's "Connection Backoff Protocol", but ends far
# below its 120 s, because a worker must be back before its leases end.
BACKOFF_SECONDS_MIN, BACKOFF_SECONDS_MAX = 0.05, 1.0
# A wait that fails after this time was held, and then ended by a proxy.
HELD_SECONDS_MIN = 0.9
PASSING_CODES = {"UNAVAILABLE", "RESOURCE_EXHAUSTED", "DEADLINE_EXCEEDED", "ABORTED", "CANCELLED", "INTERNAL"}

M = TypeVar("M", bound=Message)
# Gets an error and None, or None and the answer, from a plain callback of the event loop.
Answered = Callable[[CallError | None, M], None]


class TooLarge(CallError):
    """A proxy or the server refuses the request for its size, so no retry helps."""


class Call:
    """Each attempt sends the same bytes, and so the same request id."""

    link: Link
    sent: object = None
    has_renewed = is_wait = is_paced = is_in_doubt = False
    turn = 0
    pause = 0.01
    began = until = 0.0
    # The reason of the last attempt's failure.
    info = reason_in(b"")

    def __init__(
        self, channel: "Channel", method: Method[Any, Any], data: bytes, answered: Answered[Any], timeout: float, patience: float
    ) -> None:
        self.channel, self.answered = channel, answered
        self.method, self.data = method, data
        self.timeout, self.patience = timeout, patience

    def attempt(self) -> None:
        channel = self.channel
        if self not in channel.calls:
            return
        self.began = channel.loop.time()
        if self.is_paced and channel.pace.peak:
            self.timeout = max(self.timeout, channel.pace.seconds(self.began))
        if link := channel.free_link():
            self.turn = channel.turn
            self.link, self.sent = link, link.call(self.method.path, self.data, self.timeout, self.ended)
        else:
            channel.loop.call_soon(self.ended, "RESOURCE_EXHAUSTED", b"this client has too many open calls")

    def ended(self, code: str, data: bytes) -> None:
        channel, sent, self.sent = self.channel, self.sent, None
        if self not in channel.calls:
            return
        if self.is_paced and (now := channel.loop.time()) - self.began >= SLOW_SECONDS:
            self.note_slowness(code, now)
        if code != "OK":
            return self.failed(code, data.decode(errors="replace"), sent)
        channel.unavailable_count = channel.change_count = 0
        if not channel.has_seen_reference and REFERENCE_ENCODING in data:
            channel.has_seen_reference = True
        try:
            answer = self.method.response.FromString(data)
        except DecodeError:
            return self.failed("INTERNAL", "the response cannot be read", sent)
        channel.calls.remove(self)
        self.answered(None, answer)

    def note_slowness(self, code: str, now: float) -> None:
        if code == "DEADLINE_EXCEEDED":
            self.channel.leave(self.turn)
        if code == "DEADLINE_EXCEEDED" or code == "OK" and self.method.name not in POLL_METHODS:
            self.channel.pace.note(min(now - self.began, self.timeout), now)

    def failed(self, code: str, text: str, sent: object) -> None:
        channel, now = self.channel, self.channel.loop.time()
        if code == UNSENT:
            self.until = self.until and self.until + now - self.began
            return self.attempt()
        self.info = reason_in(self.link.details(sent) if sent else b"")
        # Retries would only move the backlog of an object's key into its callers.
        if self.info.reason == BACKLOG_REASON:
            return self.give_up(code, text)
        self.until = self.until or now + self.patience
        is_too_large = refuses_size(code, text, len(self.data))
        if (code in PASSING_CODES or code == "UNKNOWN") and not is_too_large:
            self.note_doubt(sent)
        if code == "UNAVAILABLE":
            channel.distrust(self.link)
            if self.info.reason == SWITCH_REASON:
                channel.switch_announced = now
            text = channel.explain(text, self.turn, self.link.may_have_sent(sent))
        if code == "UNAUTHENTICATED" and not self.has_renewed:
            self.has_renewed = True
            channel.renew_token().add_done_callback(lambda _: self.attempt())
        elif is_too_large:
            remedy = "raise the limit of your proxy, or store large values elsewhere"
            self.give_up("OUT_OF_RANGE", f"a request of {len(self.data)} bytes is too large ({text}): {remedy}", TooLarge)
        elif self.is_wait and now - self.began >= HELD_SECONDS_MIN and (code in PASSING_CODES or code == "UNKNOWN"):
            self.give_up("DEADLINE_EXCEEDED", text)
        elif code in PASSING_CODES and now < self.until:
            channel.loop.call_later(self.pause * channel.random.uniform(0.5, 1), self.attempt)
            self.pause = min(1, 2 * self.pause)
        else:
            self.give_up(code, text)

    def note_doubt(self, sent: object) -> None:
        self.is_in_doubt |= sent is not None and self.link.may_have_sent(sent)

    def error(self, code: str, text: str, kind: type[CallError] = CallError) -> CallError:
        error = kind(code, f"{self.method.name}: {text}")
        error._is_in_doubt = self.is_in_doubt
        return error

    def give_up(self, code: str, text: str, kind: type[CallError] = CallError) -> None:
        self.channel.calls.remove(self)
        error = self.error(code, text, kind)
        error.reason, error._metadata = self.info.reason, dict(self.info.metadata)
        self.answered(error, None)

    def cancel(self) -> None:
        self.channel.calls.discard(self)
        if self.sent:
            self.link.cancel(self.sent)


class Channel:
    def __init__(self, settings: Settings) -> None:
        self.settings, self.peers, self.loop = settings, Peers(settings), asyncio.get_running_loop()
        self.make_link: Callable[[Peers, int, float], Link] = HTTP2Link
        if settings.transport == "grpcio":
            from .grpcio import GrpcioLink

            self.make_link = GrpcioLink
        self.links: list[Link] = []
        self.former_links: weakref.WeakSet[Link] = weakref.WeakSet()
        self.calls: set[Call] = set()
        self.tasks: set[asyncio.Task[Any]] = set()
        self.renewal: asyncio.Task[None] | None = None
        self.turn = self.unavailable_count = 0
        # The changes of the node since the last answer. The links connect at `connect_at`, and the next node's at `change_at`.
        self.change_count = 0
        self.connect_at = self.change_at = 0.0
        # The turn and the text of the last `UNAVAILABLE` from a node that was reached.
        self.refusal: tuple[int, str] | None = None
        self.pace = Pace()
        self.transfers = Transfers(settings.store, settings.codec)
        # Until a response may have had one, nothing searches messages for references.
        self.has_seen_reference = False
        self.switch_announced = float("-inf")
        self.is_closed = False
        self.random = random.Random()
        # A link must not keep the variables of whichever caller has opened it.
        self.context = contextvars.copy_context()

    async def open(self) -> None:
        if self.settings.uses_tls:
            await asyncio.to_thread(self.settings.tls_context)
        self.peers.token = await self.settings.fetch_token()
        self.spawn(self.keep_token())

    def close(self) -> None:
        self.is_closed = True
        calls, self.calls = self.calls, set()
        for link in [*self.links, *self.former_links]:
            link.close()
        for task in self.tasks:
            task.cancel()
        for call in calls:
            self.refuse(call)

    def refuse(self, call: Call) -> None:
        call.note_doubt(call.sent)
        self.loop.call_soon(call.answered, call.error("CANCELLED", "the app has disconnected"), None)

    def spawn(self, work: Coroutine[Any, Any, Any]) -> asyncio.Task[Any]:
        """Runs it until the channel closes. It begins after this call, which an eager task factory of the loop would not allow."""
        self.tasks.add(task := asyncio.Task(work, loop=self.loop, context=self.context.copy()))
        task.add_done_callback(self.tasks.discard)
        return task

    async def keep_token(self) -> None:
        while True:
            await asyncio.sleep(TOKEN_SECONDS)
            self.renew_token()

    def renew_token(self) -> asyncio.Task[None]:
        async def renew() -> None:
            try:
                self.peers.token = await asyncio.wait_for(self.settings.fetch_token(), TOKEN_SECONDS)
            except Exception:  # noqa: BLE001
                log.exception("cannot renew the token, so calls keep using the previous one")

        if not self.renewal or self.renewal.done():
            self.renewal = self.spawn(renew())
        return self.renewal

    def free_link(self) -> Link | None:
        for link in self.links:
            if link.has_room():
                return link
        if not all(link.is_open for link in self.links):
            self.change_node()
        if len(self.links) >= LINK_COUNT_MAX:
            return None
        delay = max(0, self.connect_at - self.loop.time())
        self.links.append(self.context.copy().run(self.make_link, self.peers, self.turn, delay))
        return self.links[-1]

    def explain(self, text: str, turn: int, was_sent: bool) -> str:
        """Until a node's turn comes again, its refusal tells more than that another node is out of reach."""
        if was_sent:
            self.refusal = turn, text
        elif self.refusal and 0 < turn - self.refusal[0] < self.peers.node_count():
            return f"{self.refusal[1]} (another node: {text})"
        return text

    def distrust(self, link: Link) -> None:
        if link in self.links:
            self.unavailable_count += 1
            if not link.is_open or self.unavailable_count >= UNAVAILABLE_COUNT_MAX and self.may_leave():
                self.change_node()

    def leave(self, turn: int) -> None:
        """For a node that answers pings, but not a call. A link that still connects has a deadline of its own."""
        if turn == self.turn and self.links and self.links[0].is_greeted and self.may_leave():
            self.change_node()

    def may_leave(self) -> bool:
        """While a shard is down every node fails, and the former links still have their polls."""
        return self.loop.time() >= self.change_at and len(self.former_links) < LINK_COUNT_MAX

    def change_node(self) -> None:
        """Open calls end where they are."""
        for link in self.links:
            link.is_open = False
        self.former_links.update(self.links)
        self.links, self.unavailable_count = [], 0
        self.turn += 1
        # Each node gets its first try at once, and its later ones as often as if it were alone.
        rounds = min(self.change_count // self.peers.node_count(), 16)
        backoff = min(BACKOFF_SECONDS_MIN * 1.6**rounds, BACKOFF_SECONDS_MAX) / self.peers.node_count()
        self.connect_at = max(self.loop.time(), self.change_at if rounds else 0)
        self.change_at = self.connect_at + backoff * self.random.uniform(0.8, 1.2)
        self.change_count += 1

    def send(
        self,
        method: Method[Any, Response],
        data: bytes,
        answered: Answered[Response],
        timeout: float = 10,
        patience: float | None = None,
        is_paced: bool = True,
    ) -> Call:
        """The caller applies the codec.

        `timeout` is for one attempt, and grows with the pace. `patience` is for all attempts that follow a failure.
        """
        call = Call(self, method, data, answered, timeout, self.settings.timeout if patience is None else patience)
        call.is_paced = is_paced and method.name not in UNPACED_METHODS
        self.refuse(call) if self.is_closed else self.calls.add(call)
        call.attempt()
        return call

    def flush(self) -> None:
        """Calls wait for the next iteration of the event loop, to share a write. Whoever has made the last one can spare them that."""
        for link in self.links:
            link.flush()

    async def exchange(
        self,
        method: Method[Request, Response],
        request: Request,
        timeout: float = 10,
        patience: float | None = None,
        is_wait: bool = False,
    ) -> Response:
        """A wait that was held ends as `DEADLINE_EXCEEDED`, whoever has ended it."""

        def answered(error: CallError | None, answer: Response) -> None:
            if not future.done():
                future.set_exception(error) if error else future.set_result(answer)

        future: asyncio.Future[Response] = self.loop.create_future()
        call = self.send(method, request.SerializeToString(), answered, timeout, patience, not is_wait)
        call.is_wait = is_wait
        try:
            return await future
        except asyncio.CancelledError:
            call.cancel()
            raise

    async def stored_events(self, execution: pb.WorkflowExecution, page_size: int = 0) -> AsyncIterator[pb.HistoryEvent]:
        """The history so far. Its values stay encoded, so the reader needs no codec, and fetches no large values."""
        request = pb.GetWorkflowExecutionHistoryRequest(namespace=self.settings.namespace, execution=execution, maximum_page_size=page_size)
        while True:
            page = await self.exchange(pb.GetWorkflowExecutionHistory, request)
            for event in page.history.events:
                yield event
            if not page.next_page_token:
                return
            request.next_page_token = page.next_page_token

    async def encode(self, message: M, has_full_codec: bool = True) -> M:
        """Older workers may replay a run without `has_full_codec`, and would misread its failures."""
        if self.settings.codec:
            await convert(message, self.settings.codec.encode, "all" if has_full_codec else "values")
        return message

    async def decode(self, message: M) -> M:
        """Leaves references as they are."""
        if self.settings.codec:
            await convert(message, decoder(self.settings.codec))
        return message
