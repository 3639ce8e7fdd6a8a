"""Test program for the unmodified python etcd3: gRPC on threads."""

import os

import etcd3
from report import ENDPOINTS, check, request_action, until

CACERT, CERT, KEY, PASSWORD = (os.environ.get(f'COMPAT_{name}') for name in ('CACERT', 'CERT', 'KEY', 'PASSWORD'))
GUARDED = {'ca_cert': CACERT, 'cert_cert': CERT, 'cert_key': KEY, 'user': 'app', 'password': PASSWORD} if CERT else {}
members = [etcd3.client(host=host, port=port, timeout=10, **GUARDED) for host, port in ENDPOINTS]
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
    seen = lease.granted_ttl, lease.keys, [answer.TTL for answer in lease.refresh()]
    lease.revoke()
    return seen, client.get('leased')[0]


def locks():
    one, other = client.lock('door', ttl=60), client.lock('door', ttl=60)
    taken = one.acquire(), other.acquire(timeout=1)
    return taken, one.release(), other.acquire(), other.release()


def watch():
    events, cancel = client.watch_prefix('watched/')
    for i in range(50):
        client.put('watched/a', str(i))
    seen = [int(next(events).value) for _ in range(50)]
    cancel()
    return seen == list(range(50))


def put(member):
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
client.put('through', 'x', lease=client.lease(60))
request_action('kill the leader')
check('leader killed: writes continue', lambda: until(lambda: any(put(member) for member in members), 'a write passes'))
request_action('start it again')
check(
    'leader killed: the leased key is there',
    lambda: until(lambda: all(member.get('through')[0] == b'x' for member in members), 'every member has the key'),
)
