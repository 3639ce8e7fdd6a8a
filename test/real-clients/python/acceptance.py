"""Runs acceptance scenarios with Debian's unmodified python3-etcd3 0.12.

    acceptance.py <host:port> <prefix> <scenario>...

The output is the same for every compatible server, because revisions are relative and IDs are omitted.
"""
import io
import sys
import threading
import time

import etcd3


def kv(client, prefix, record):
    record('missing', client.get(prefix + 'none')[0])
    base = client.put(prefix + 'a', '1').header.revision
    client.put(prefix + 'a', '2')
    replaced = client.put(prefix + 'a', '3', prev_kv=True)
    record('previous value', replaced.prev_kv.value)
    value, meta = client.get(prefix + 'a')
    record('get', value, meta.version, meta.create_revision - base, meta.mod_revision - base, meta.lease_id)
    record('serializable', client.get(prefix + 'a', serializable=True)[0])
    record('put if not exists', client.put_if_not_exists(prefix + 'b', 'x'), client.put_if_not_exists(prefix + 'b', 'y'))
    record('replace', client.replace(prefix + 'b', 'x', 'z'), client.replace(prefix + 'b', 'x', 'w'))
    for name in ('m', 'k', 'l'):
        client.put(prefix + 'r/' + name, name.upper())
    for order in (None, 'ascend', 'descend'):
        for target in ('key', 'version', 'create', 'mod', 'value'):
            found = client.get_prefix(prefix + 'r/', sort_order=order, sort_target=target)
            record('sorted', order, target, [value for value, _ in found])
    record('keys only', [(value, meta.key[len(prefix):]) for value, meta in client.get_prefix(prefix + 'r/', keys_only=True)])
    record('range', [value for value, _ in client.get_range(prefix + 'r/k', prefix + 'r/m')])
    all_bytes = bytes(range(256))
    client.put(prefix + 'bytes', all_bytes)
    record('bytes', client.get(prefix + 'bytes')[0] == all_bytes)
    deleted = client.delete(prefix + 'a', prev_kv=True, return_response=True)
    record('deleted', deleted.deleted, [kv.value for kv in deleted.prev_kvs], client.delete(prefix + 'a'))
    record('deleted prefix', client.delete_prefix(prefix + 'r/').deleted)


def txn(client, prefix, record):
    t = client.transactions
    base = client.put(prefix + 'a', '1').header.revision
    for name, compare in (
            ('value', t.value(prefix + 'a') == '1'), ('value less', t.value(prefix + 'a') < '1'),
            ('version', t.version(prefix + 'a') > 0), ('create', t.create(prefix + 'none') == 0),
            ('mod', t.mod(prefix + 'a') != base)):
        ok, responses = client.transaction(compare=[compare], success=[t.get(prefix + 'a')], failure=[])
        record(name, ok, [[(value, meta.version) for value, meta in response] for response in responses])
    ok, responses = client.transaction(
        compare=[t.value(prefix + 'a') == '1', t.version(prefix + 'a') == 1],
        success=[t.put(prefix + 'a', '2'), t.delete(prefix + 'b'), t.get(prefix + 'a')],
        failure=[t.put(prefix + 'failed', 'x')])
    record('writes', ok, len(responses), [value for value, _ in responses[2]])
    ok, _ = client.transaction(
        compare=[t.value(prefix + 'a') == '1'], success=[], failure=[t.put(prefix + 'failed', 'x')])
    record('else', ok, client.get(prefix + 'failed')[0])


def nested(client, prefix, record):
    t = client.transactions
    ok, responses = client.transaction(
        compare=[t.version(prefix + 'none') == 0],
        success=[t.put(prefix + 'a', '1'), t.txn(compare=[t.value(prefix + 'a') == '1'], success=[t.put(prefix + 'b', '2')], failure=[])],
        failure=[])
    record('nested', ok, len(responses), client.get(prefix + 'a')[0], client.get(prefix + 'b')[0])


def lease(client, prefix, record):
    held = client.lease(60)
    record('granted', held.ttl, held.granted_ttl, held.remaining_ttl >= 58)
    chosen = client.lease(30, lease_id=held.id - 1)
    record('chosen', chosen.id == held.id - 1)
    client.put(prefix + 'b', '1', lease=held)
    client.put(prefix + 'a', '1', lease=held)
    record('keys', sorted(key[len(prefix):] for key in held.keys))
    record('lease of a key', client.get(prefix + 'a')[1].lease_id == held.id)
    record('refreshed', [response.TTL for response in held.refresh()])
    held.revoke()
    record('revoked', client.get(prefix + 'a')[0], held.remaining_ttl, held.granted_ttl, list(held.keys))
    record('refresh of a revoked lease', [response.TTL for response in held.refresh()])
    record_error(record, 'revoke of a revoked lease', held.revoke)
    record_error(record, 'put with a revoked lease', lambda: client.put(prefix + 'a', '1', lease=held))
    record_error(record, 'duplicate id', lambda: client.lease(30, lease_id=chosen.id))
    chosen.revoke()
    short = client.lease(2)
    client.put(prefix + 'short', 'x', lease=short)
    time.sleep(1)
    record('after half the TTL', client.get(prefix + 'short')[0])
    for _ in range(100):
        if client.get(prefix + 'short')[0] is None:
            break
        time.sleep(0.05)
    record('expired', client.get(prefix + 'short')[0], short.granted_ttl)


def watch(client, prefix, record):
    base = client.put(prefix + 'k', '0').header.revision
    held = client.lease(60)

    def write_events():
        for i in range(1, 4):
            client.put(prefix + 'k', str(i))
        client.delete(prefix + 'k')
        client.put(prefix + 'l', 'x', lease=held)
        held.revoke()
        client.put(prefix + 'end', 'x')
    events, cancel = client.watch_prefix(prefix)
    thread = threading.Thread(target=write_events)
    thread.start()
    for event in events:
        record(type(event).__name__, event.key[len(prefix):], event.value, event._event.kv.mod_revision - base)
        if event.key.endswith(b'end'):
            cancel()
    thread.join()
    events, cancel = client.watch(prefix + 'k', start_revision=base, prev_kv=True)
    for event in events:
        record('replayed', type(event).__name__, event.value, event.prev_value, event._event.kv.mod_revision - base)
        if type(event).__name__ == 'DeleteEvent':
            cancel()
    record_error(record, 'watch without events', lambda: client.watch_once(prefix + 'nothing', timeout=0.2))


def lock(client, prefix, record):
    # The lock is never waited for, because the library's wait is incompatible with Debian's version of tenacity.
    name = prefix.replace('/', '-') + 'lock'
    one, two = client.lock(name, ttl=30), client.lock(name, ttl=30)
    record('acquired', one.acquire(), one.is_acquired(), two.acquire(timeout=0), two.is_acquired())
    record('refreshed', [response.TTL for response in one.refresh()])
    record('released', one.release(), one.is_acquired())
    record('second lock', two.acquire(timeout=0), two.is_acquired(), one.release(), two.release())
    with client.lock(name, ttl=30) as held:
        record('inside the with block', held.is_acquired())
    record('after the with block', held.is_acquired())
    short = client.lock(name, ttl=2)
    short.acquire()
    for _ in range(100):
        if two.acquire(timeout=0):
            break
        time.sleep(0.05)
    record('after the first lease expired', two.is_acquired(), short.is_acquired())


def members(client, prefix, record):
    found = sorted(client.members, key=lambda member: member.name)
    record('members', [(member.name, len(member.peer_urls), len(member.client_urls)) for member in found])
    status = client.status()
    record('status', status.leader in [member.id for member in found] or status.leader.name in [member.name for member in found],
        status.raft_term > 0, status.raft_index > 0, status.db_size > 0)


def maintenance(client, prefix, record):
    client.defragment()
    record('hash', client.hash() > 0)
    record('alarms', list(client.list_alarms()))
    file = io.BytesIO()
    client.snapshot(file)
    record('snapshot', len(file.getvalue()) > 0)


def compaction(client, prefix, record):
    base = client.put(prefix + 'k', '1').header.revision
    last = client.put(prefix + 'k', '2').header.revision
    client.compact(last, physical=True)
    record('compacted', client.get(prefix + 'k')[0])
    record_error(record, 'compacted again', lambda: client.compact(last))
    record_error(record, 'compacted at a future revision', lambda: client.compact(last + 1000000))
    events, cancel = client.watch(prefix + 'k', start_revision=base)
    record_error(record, 'watch from a compacted revision', lambda: next(iter(events)), lambda error: error.compacted_revision == last)
    cancel()


def record_error(record, label, call, inspect=None):
    try:
        record(label, 'did not fail', call())
    except Exception as error:  # noqa: B902, any exception is recorded
        details = getattr(error, 'details', None)
        record(label, type(error).__name__, details() if callable(details) else '', inspect(error) if inspect else '')


def main():
    host, port = sys.argv[1].split(':')
    for name in sys.argv[3:]:
        client = etcd3.client(host=host, port=int(port), timeout=20)

        def record(label, *values):
            print(name + ':', label, *values, flush=True)
        globals()[name](client, sys.argv[2] + '/' + name + '/', record)
        client.close()


main()
