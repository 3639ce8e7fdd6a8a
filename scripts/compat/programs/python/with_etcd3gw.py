"""Test program for the unmodified etcd3gw: JSON over HTTP."""

import threading

from etcd3gw.client import Etcd3Client
from report import ENDPOINTS, check, request_action, until

members = [Etcd3Client(host=host, port=port, api_path='/v3/', timeout=10) for host, port in ENDPOINTS]
client = members[0]


def keys():
    for name in ('a', 'b'):
        client.put(f'keys/{name}', name)
    made = client.create('keys/c', 'c'), client.create('keys/c', 'd')
    swapped = client.replace('keys/c', 'c', 'e'), client.replace('keys/c', 'c', 'f')
    found = client.get_prefix('keys/')
    return made, swapped, [(value, meta['key']) for value, meta in found], client.delete_prefix('keys/')


def leases():
    lease = client.lease(ttl=60)
    client.put('leased', 'x', lease=lease)
    seen = lease.ttl() > 50, lease.refresh(), lease.keys()
    return seen, lease.revoke(), client.get('leased')


def locks():
    one, other = client.lock('door', ttl=60), client.lock('door', ttl=60)
    return one.acquire(), other.acquire(), one.is_acquired(), one.release(), other.acquire(), other.release()


def watch():
    events, cancel = client.watch('watched')
    seen = []
    threading.Timer(1, lambda: [client.put('watched', str(i)) for i in range(50)]).start()
    for event in events:
        seen.append(event['kv']['value'])
        if len(seen) == 50:
            cancel()
    return seen == [str(i).encode() for i in range(50)]


def put(member):
    try:
        return member.put('after', 'x')
    except Exception:
        return False


def found_by_all():
    until(lambda: all(member.get('through') == [b'x'] for member in members), 'every member has the key')


check('members and status', lambda: (len(client.members()), sorted(client.status())))
check('keys', keys)
check('leases', leases)
check('locks', locks)
check('watch', watch)
kept = client.lease(ttl=30)
client.put('through', 'x', lease=kept)
request_action('kill the leader')
check('leader killed: writes continue', lambda: until(lambda: any(put(member) for member in members), 'a write passes'))
request_action('start it again')
check('leader killed: the leased key is there', found_by_all)
