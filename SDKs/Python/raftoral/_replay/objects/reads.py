"""Reads the state of an object in a run. A step records the stored payload, so that any run can read it strictly."""

import contextvars
from typing import Any

from ..._errors import CallError, UsageError
from ..._wire import schema as pb
from ..._wire.object_ids import object_id
from ..calls import Calls
from ..definitions import ClassDefinition
from ..operations import StepOptions
from ..run import Run

# A read has no effect, so it outlasts any outage.
_OPTIONS = StepOptions(attempts=1_000_000_000, backoff_max=10)


async def read_state(run: Run, objects: ClassDefinition, key: str) -> Any:
    async def read_object(key: str) -> bytes:
        try:
            # Only a worker runs steps.
            return (await objects._fetch(vars(run.host)["client"], key)).SerializeToString()
        except UsageError as error:
            # That would end the retries, and the function could catch it.
            raise CallError("FAILED_PRECONDITION", str(error)) from None

    run.check_access()
    object_id(objects.name, key)
    pin_key = run.next_id(name := f"read {objects.name} {key}")
    calls = Calls(run, _OPTIONS, name)
    calls._is_own = True
    data = await calls._step(read_object, (key,), {}, None, contextvars.copy_context())
    try:
        return objects._state.read(pb.Payload.FromString(data), run, pin_key)[0]
    except Exception as error:  # noqa: BLE001
        run.stall(error)
