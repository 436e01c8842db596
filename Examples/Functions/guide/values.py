"""The examples of docs/functions/values.md."""

import numpy as np
import pandas as pd
import raftoral
from google.protobuf.duration_pb2 import Duration
from google.protobuf.message import Message

app = raftoral.App("reports")

app.serializer(Message, dump=lambda message: message.SerializeToString(), load=lambda data, cls: cls.FromString(data))
app.serializer(
    np.ndarray,
    dump=lambda array: (array.dtype.str, array.shape, array.tobytes()),
    load=lambda data, cls: np.frombuffer(data[2], data[0]).reshape(data[1]).copy(),
)
app.serializer(
    pd.DataFrame,
    dump=lambda frame: (frame.to_dict("tight"), frame.dtypes.astype(str).to_dict()),
    load=lambda data, cls: cls.from_dict(data[0], "tight").astype(data[1]),
)


def measure(period: Duration) -> dict[str, np.ndarray]:
    return {"load": np.arange(period.seconds, dtype="float32")}


def tabulate(columns: dict[str, np.ndarray]) -> pd.DataFrame:
    return pd.DataFrame(columns)


@app.function
async def report(ctx: raftoral.Context, period: Duration) -> pd.DataFrame:
    return await ctx.step(tabulate, await ctx.step(measure, period))
