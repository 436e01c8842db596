"""What the end of a run leaves behind: the signals that its code has not received, and the waits that it cancels."""

import collections

from .. import _values as values
from .._errors import log
from .._text import printable
from .._wire import schema as pb
from .._wire.names import END_MARKER
from .branches import waits_of
from .run import Run
from .state import marker, shortened


class Leftovers:
    def __init__(self, run: Run, closing: pb.Command) -> None:
        self.workflow_id = run.workflow_id
        waits = run.cancelled_waits + waits_of(run.leftovers()) if run.tasks else run.cancelled_waits
        self.waits = shortened(", ".join(dict.fromkeys(waits))) if waits else ""
        unread = run.signals.unread()
        is_continued = closing.command_type == pb.COMMAND_TYPE_CONTINUE_AS_NEW_WORKFLOW_EXECUTION
        is_completed = closing.command_type == pb.COMMAND_TYPE_COMPLETE_WORKFLOW_EXECUTION
        is_in_header = is_continued and not run.limits.passes_signals
        self.event_ids = [] if is_in_header else sorted(one.id for _, one in unread if one.id > 0)
        # The names of the signals that no further run gets.
        self.dropped = [] if is_continued else [name for name, one in unread if not (is_completed and one.has_start)]

    def marker(self) -> pb.Command | None:
        """It directly precedes the closing command. By it, the node passes signals on, and the timeline lists the rest."""
        if not self.event_ids and not self.waits:
            return None
        details = {"signals": values.pack(self.event_ids)} if self.event_ids else {}
        return marker(END_MARKER, self.waits or None, **details)

    def report(self) -> None:
        """For an end that the server has stored."""
        if self.dropped:
            counts = collections.Counter(self.dropped)
            names = shortened(", ".join(f"'{name}' ({count})" for name, count in counts.items()))
            log.warning("the run %r has ended with unread signals: %s", self.workflow_id, printable(names))
        if self.waits:
            log.info("the end of the run %r has cancelled its waits: %s", self.workflow_id, printable(self.waits))
