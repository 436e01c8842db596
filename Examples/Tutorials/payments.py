"""The contract between the two teams: the only file that both import."""

from dataclasses import dataclass

import nexusrpc


@dataclass
class Bill:
    order: str
    cents: int


@nexusrpc.service
class Payments:
    fee: nexusrpc.Operation[Bill, int]
    collect: nexusrpc.Operation[Bill, str]
