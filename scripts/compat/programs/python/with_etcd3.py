"""Test program for the unmodified python etcd3: gRPC on threads."""

import os

import etcd3
from report import ENDPOINTS, check, request_action, wait_until

CACERT, CERT, KEY, PASSWORD = (os.environ.get(f'COMPAT_{name}') for name in ('CACERT', 'CERT', 'KEY', 'PASSWORD'))
CREDENTIALS = {'ca_cert': CACERT, 'cert_cert': CERT, 'cert_key': KEY, 'user': 'app', 'password': PASSWORD} if CERT else {}
members = [etcd3.client(host=host, port=port, timeout=10, **CREDENTIALS) for host, port in ENDPOINTS]
client = members[0]


def keys():
    client.put('keys/a', 'a')
    txn = client.transaction(
        compare=[client.transactions.value('keys/a') == 'a'],
        success=[client.transactions.put('keys/b', 'b'), client.transactions.get('keys/a')],
        failure=[],
    )
    found = [(value, meta.key) for value, meta in client.get_prefix('keys/')]
    return txn[0], found, client.delete_prefix('keys/').deleted


def leases():
    lease = client.lease(60)
    client.put('leased', 'x', lease=lease)
    info = lease.granted_ttl, lease.keys, [response.TTL for response in lease.refresh()]
    lease.revoke()
    return info, client.get('leased')[0]


def locks():
    first, second = client.lock('job', ttl=60), client.lock('job', ttl=60)
    acquired = first.acquire(), second.acquire(timeout=1)
    return acquired, first.release(), second.acquire(), second.release()


def watch():
    events, cancel = client.watch_prefix('watched/')
    for i in range(50):
        client.put('watched/a', str(i))
    seen = [int(next(events).value) for _ in range(50)]
    cancel()
    return seen == list(range(50))


def can_write(member):
    try:
        member.put('after', 'x')
        return True
    except Exception:
        return False


check('keys', keys)
check('leases', leases)
check('locks', locks)
check('watch', watch)
check('members and status', lambda: (len(list(client.members)), client.status().db_size > 0, list(client.list_alarms())))
client.put('failover', 'x', lease=client.lease(60))
request_action('kill the leader')
check('leader killed: writes continue', lambda: wait_until(lambda: any(can_write(member) for member in members), 'a write succeeds'))
request_action('restart the killed member')
check(
    'leader killed: the leased key exists',
    lambda: wait_until(lambda: all(member.get('failover')[0] == b'x' for member in members), 'every member has the key'),
)
