#!/usr/bin/env python3
"""Holds a lock through the JSON API, with only the standard library. It excludes holders in Node.js, Go, Java and leasectl.

usage: [ENDPOINT=http://127.0.0.1:2379] [TTL=15] lock.py NAME SECONDS
"""
import base64
import contextlib
import json
import os
import sys
import threading
import time
import urllib.request

ENDPOINT = os.environ.get("ENDPOINT", "http://127.0.0.1:2379")


def call(path, timeout=5, **request):
    with urllib.request.urlopen(f"{ENDPOINT}/v3/{path}", json.dumps(request).encode(), timeout) as response:
        return json.load(response)


@contextlib.contextmanager
def lock(name, ttl=15):
    """Waits for the lock. Yields its fencing token, and a function that tells whether it is still held."""
    # The TTL counts from when a request is sent. The margin allows for clocks that run at different rates.
    safe_seconds = 0.95 * ttl
    deadline = time.monotonic() + safe_seconds
    lease = call("lease/grant", TTL=ttl)["ID"]
    released = threading.Event()

    def renew():
        nonlocal deadline
        while not released.wait(ttl / 3):
            sent = time.monotonic()
            with contextlib.suppress(OSError, KeyError):
                exists = "TTL" in call("lease/keepalive", timeout=ttl / 3, ID=lease)["result"]
                deadline = sent + safe_seconds if exists else 0

    threading.Thread(target=renew, daemon=True).start()
    try:
        key = call("lock/lock", timeout=None, name=base64.b64encode(name.encode()).decode(), lease=lease)["key"]
        token = int(call("kv/range", key=key)["kvs"][0]["create_revision"])
        yield token, lambda: time.monotonic() < deadline
    finally:
        released.set()
        with contextlib.suppress(OSError):
            call("lease/revoke", ID=lease)  # releases the lock; if this fails, the lease expires


if __name__ == "__main__":
    if len(sys.argv) != 3:
        sys.exit(__doc__)
    with lock(sys.argv[1], int(os.environ.get("TTL", 15))) as (token, held):
        print(f"locked with token {token}", flush=True)
        end = time.monotonic() + float(sys.argv[2])
        while time.monotonic() < end:
            if not held():
                sys.exit("the lock was lost")
            time.sleep(0.1)  # one step of the work
        print("done", flush=True)
