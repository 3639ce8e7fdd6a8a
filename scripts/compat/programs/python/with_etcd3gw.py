"""Test program for the unmodified etcd3gw: JSON over HTTP."""

import threading

from etcd3gw.client import Etcd3Client
from report import ENDPOINTS, check, request_action, wait_until

members = [Etcd3Client(host=host, port=port, api_path='/v3/', timeout=10) for host, port in ENDPOINTS]
client = members[0]


def keys():
    for name in ('a', 'b'):
        client.put(f'keys/{name}', name)
    created = client.create('keys/c', 'c'), client.create('keys/c', 'd')
    swapped = client.replace('keys/c', 'c', 'e'), client.replace('keys/c', 'c', 'f')
    found = client.get_prefix('keys/')
    return created, swapped, [(value, meta['key']) for value, meta in found], client.delete_prefix('keys/')


def leases():
    lease = client.lease(ttl=60)
    client.put('leased', 'x', lease=lease)
    info = lease.ttl() > 50, lease.refresh(), lease.keys()
    return info, lease.revoke(), client.get('leased')


def locks():
    first, second = client.lock('job', ttl=60), client.lock('job', ttl=60)
    return first.acquire(), second.acquire(), first.is_acquired(), first.release(), second.acquire(), second.release()


def watch():
    events, cancel = client.watch('watched')
    seen = []
    threading.Timer(1, lambda: [client.put('watched', str(i)) for i in range(50)]).start()
    for event in events:
        seen.append(event['kv']['value'])
        if len(seen) == 50:
            cancel()
    return seen == [str(i).encode() for i in range(50)]


def can_write(member):
    try:
        return member.put('after', 'x')
    except Exception:
        return False


def wait_for_leased_key():
    wait_until(lambda: all(member.get('failover') == [b'x'] for member in members), 'every member has the key')


check('members and status', lambda: (len(client.members()), sorted(client.status())))
check('keys', keys)
check('leases', leases)
check('locks', locks)
check('watch', watch)
client.put('failover', 'x', lease=client.lease(ttl=30))
request_action('kill the leader')
check('leader killed: writes continue', lambda: wait_until(lambda: any(can_write(member) for member in members), 'a write succeeds'))
request_action('restart the killed member')
check('leader killed: the leased key exists', wait_for_leased_key)
