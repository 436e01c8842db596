"""The file to which the bodies of steps and the driver append one line of JSON for each event."""

import collections
import json
import os
import time


class Ledger:
    def __init__(self, path):
        self.writer = os.open(path, os.O_WRONLY | os.O_APPEND | os.O_CREAT)
        self.reader, self.unfinished = os.open(path, os.O_RDONLY), b""
        self.count = 0
        # Events of the whole round stand under None.
        self.by_case = collections.defaultdict(list)
        # The newest entry of each step, by the id of its run, and then by its label and its worker.
        self.steps = collections.defaultdict(dict)
        self.step_count = 0

    def write(self, event, **fields):
        os.write(self.writer, f"{json.dumps({'event': event, 'time': time.time(), **fields})}\n".encode())

    def read(self):
        while chunk := os.read(self.reader, 1 << 20):
            *lines, self.unfinished = (self.unfinished + chunk).split(b"\n")
            for line in lines:
                entry = json.loads(line) | {"index": self.count}
                self.count += 1
                self.by_case[entry.get("case")].append(entry)
                if "label" in entry:
                    steps, step = self.steps[entry["run"]], (entry["label"], entry["worker"])
                    self.step_count += step not in steps
                    steps[step] = entry

    def entries(self, case):
        return sorted(self.by_case[case] + self.by_case[None], key=lambda entry: entry["index"])

    def close(self):
        os.close(self.writer)
        os.close(self.reader)
