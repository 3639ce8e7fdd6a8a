#!/usr/bin/env python3
"""Holds a lock over HTTP, with only the standard library. It excludes holders in Node.js, Go, Java and leasectl.

usage: [CERTS=certs/client] [ENDPOINT=URL,...] [TTL=15] lock.py NAME SECONDS

CERTS is the folder that `leasectl cert` exports. With neither it nor ENDPOINT, the member is http://127.0.0.1:2379.
"""
import contextlib
import http.client
import json
import os
import ssl
import sys
import threading
import time
import urllib.parse
from pathlib import Path

CONNECT_SECONDS = 2
# A longer wait is repeated, at the end of the queue. This bounds the time that a member which hangs can cost.
WAIT_SECONDS = 60
# How long an acquisition tries while no member serves it.
OUTAGE_SECONDS = 30


class LockError(Exception):
    """A call has failed. `status` is its HTTP status."""

    def __init__(self, status, message):
        super().__init__(message)
        self.status = status


class Unavailable(LockError):
    """Another member, or a later attempt, may succeed."""


class Cluster:
    def __init__(self, certs=None, endpoints=None):
        certs = certs or os.environ.get("CERTS")
        endpoints = endpoints or os.environ.get("ENDPOINT")
        self.tls = None
        if certs:
            folder = Path(certs)
            self.tls = ssl.create_default_context(cafile=folder / "ca.crt")
            self.tls.load_cert_chain(folder / "client.crt", folder / "client.key")
            endpoints = endpoints or (folder / "endpoints").read_text()
        self.endpoints = (endpoints or "http://127.0.0.1:2379").strip().split(",")

    def call(self, verb, timeout, **request):
        """Calls one member. If that is unavailable, the next call goes to another."""
        endpoint, *others = self.endpoints
        try:
            status, response = self._post(endpoint, verb, timeout, request)
        except ssl.SSLCertVerificationError as error:
            raise LockError(None, f"{endpoint}: {error}; set CERTS to the folder from `leasectl cert`") from None
        except (OSError, ValueError, http.client.HTTPException) as error:
            status, response = 503, {"message": repr(error)}
        if status == 200:
            return response
        if status != 429 and status < 500:
            raise LockError(status, response["message"])
        self.endpoints = [*others, endpoint]
        raise Unavailable(status, f"{endpoint}: {response.get('message')}")

    def _post(self, endpoint, verb, timeout, request):
        url = urllib.parse.urlsplit(endpoint)
        seconds = min(timeout, CONNECT_SECONDS)
        if url.scheme == "https":
            connection = http.client.HTTPSConnection(url.netloc, timeout=seconds, context=self.tls)
        else:
            connection = http.client.HTTPConnection(url.netloc, timeout=seconds)
        with contextlib.closing(connection):
            connection.connect()
            connection.sock.settimeout(timeout)
            connection.request("POST", f"/v1/locks/{verb}", json.dumps(request))
            response = connection.getresponse()
            return response.status, json.load(response)


def acquire(cluster, **request):
    """Waits for the lock. Returns the response, and the time at which its request was sent."""
    failing_since = None
    while True:
        sent = time.monotonic()
        try:
            return cluster.call("acquire", WAIT_SECONDS + 5, wait=f"{WAIT_SECONDS}s", **request), sent
        except Unavailable:
            now = time.monotonic()
            if failing_since is None or now - sent > OUTAGE_SECONDS:
                failing_since = now
            if now - failing_since > OUTAGE_SECONDS:
                raise
            time.sleep(0.2)
        except LockError as error:
            if error.status != 409:
                raise
            failing_since = None


@contextlib.contextmanager
def lock(name, ttl=15, label=None, cluster=None):
    """Waits for the lock. Yields its fencing token, and a function that tells whether it is still held."""
    cluster = cluster or Cluster()
    label = label or f"{Path(sys.argv[0]).name} pid {os.getpid()}"
    acquired, sent = acquire(cluster, name=name, ttl=f"{ttl}s", label=label)
    # A validity counts from when its request was sent, not from the response.
    deadline = sent + acquired["valid_ms"] / 1000
    ended = threading.Event()

    def renew_if_due():
        nonlocal deadline
        sent = time.monotonic()
        if deadline - sent > ttl * 2 / 3:
            return
        try:
            deadline = sent + cluster.call("renew", ttl / 5, id=acquired["id"])["valid_ms"] / 1000
        except Unavailable:
            pass  # the old deadline still holds
        except LockError as error:
            print(error, file=sys.stderr)
            ended.set()

    def held():
        if time.monotonic() >= deadline:
            ended.set()
        return not ended.is_set()

    def keep():
        while not ended.wait(0.1) and held():
            renew_if_due()

    try:
        for _ in cluster.endpoints:  # a long wait may have used up the validity
            renew_if_due()
        if not held():
            raise LockError(None, "the lock was lost")
        threading.Thread(target=keep, daemon=True).start()
        yield int(acquired["token"]), held
    finally:
        ended.set()
        for _ in cluster.endpoints:  # if every member fails, the lock expires
            with contextlib.suppress(LockError):
                cluster.call("release", 5, id=acquired["id"])
                break


def main(name, seconds):
    with lock(name, int(os.environ.get("TTL", 15))) as (token, held):
        print(f"locked with token {token}", flush=True)
        end = time.monotonic() + float(seconds)
        while held():
            if time.monotonic() >= end:
                return print("done", flush=True)
            time.sleep(0.1)  # one step of the work
        print("the lock was lost", file=sys.stderr)
        sys.exit(1)


if __name__ == "__main__":
    if len(sys.argv) != 3:
        sys.exit(__doc__)
    try:
        main(*sys.argv[1:])
    except (LockError, OSError) as error:
        sys.exit(str(error))
