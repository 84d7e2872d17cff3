#!/usr/bin/python3
"""An announcer that runs as long as the daemon does, for a line such as

    announce exec "/etc/raftvip/long-lived.py /srv/shared/holder"

This example records the holder of the addresses in a file that all nodes share. Replace
holder and take with calls to your network. docs/announce.md describes the requests.
"""
import json
import os
import sys
import time


class Failure(Exception):
    def __init__(self, kind, text):
        super().__init__(text)
        self.kind = kind


class Driver:
    def __init__(self, file):
        self.file = file
        self.node = ""

    def holder(self):
        try:
            with open(self.file) as f:
                return f.read().strip()
        except FileNotFoundError:
            return ""

    def take(self, lease_end):
        new = self.file + "." + self.node  # a late old owner must not write the new owner's file
        with open(new, "w") as f:
            f.write(self.node + "\n")
        # Check as late as possible: after the lease, another node may own the addresses.
        if time.clock_gettime(time.CLOCK_BOOTTIME) >= lease_end:
            raise Failure("lease", "the lease is over")
        os.rename(new, self.file)

    def hello(self, request):
        self.node = request["node"]
        return {"version": 1}

    def preflight(self, request):
        """Check that this node could take the addresses. Change nothing."""
        directory = os.path.dirname(self.file)
        if not os.access(directory, os.W_OK):
            raise Failure("config", directory + " cannot be written to")
        return {}

    def observe(self, request):
        holder = self.holder()
        return {"here": holder == self.node, "holder": holder}

    def ensure(self, request):
        """Move the addresses here. This request is repeated."""
        if self.holder() == self.node:
            return {}
        self.take(request["lease_end"])
        return {"changed": True}

    def release(self, request):
        return {}  # the next owner takes them


driver = Driver(sys.argv[1])
for line in sys.stdin:  # EOF means that the daemon, and so this node's ownership, has ended
    request = json.loads(line)
    if request["do"] == "lease":
        continue  # needs no answer; a slow driver should read these while it works
    answer = {"id": request["id"], "ok": True}
    try:
        answer.update(getattr(driver, request["do"])(request))
    except Failure as e:
        answer.update(ok=False, error={"class": e.kind, "text": str(e)})
    except OSError as e:
        answer.update(ok=False, error={"class": "retryable", "text": str(e)})
    print(json.dumps(answer), flush=True)
