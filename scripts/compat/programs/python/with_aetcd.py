"""Test program for the unmodified aetcd: gRPC on asyncio."""

import asyncio

import aetcd
from report import ENDPOINTS, check, request_action, wait_until

loop = asyncio.new_event_loop()


def connect(member):
    host, port = ENDPOINTS[member]
    return aetcd.Client(host=host, port=port, timeout=10)


async def keys(client):
    for name in (b'a', b'b'):
        await client.put(b'keys/' + name, name)
    swapped = await client.replace(b'keys/a', b'a', b'c'), await client.replace(b'keys/a', b'a', b'd')
    found = [(kv.key, kv.value, kv.version) for kv in await client.get_prefix(b'keys/')]
    await client.delete_prefix(b'keys/')
    return swapped, found, await client.get(b'keys/a')


async def leases(client):
    lease = await client.lease(60)
    await client.put(b'leased', b'x', lease=lease)
    info = await lease.keys(), await lease.granted_ttl()
    await lease.refresh()
    await lease.revoke()
    return info, await client.get(b'leased')


async def locks(client):
    first, second = client.lock(b'job', 60), client.lock(b'job', 60)
    acquired = await first.acquire(), await second.acquire(timeout=1)
    await first.release()
    return acquired, await second.acquire(), await second.release()


async def watch(client):
    events = await client.watch_prefix(b'watched/')
    for i in range(50):
        await client.put(b'watched/a', str(i).encode())
    seen = []
    async for event in events:
        seen.append(int(event.kv.value))
        if len(seen) == 50:
            break
    await events.cancel()
    return seen == list(range(50))


async def maintenance(client):
    status = await client.status()
    return len([member async for member in client.members()]), status.db_size > 0, [alarm async for alarm in client.list_alarms()]


def run(scenario, member=0):
    async def with_client():
        async with connect(member) as client:
            return await scenario(client)

    return loop.run_until_complete(asyncio.wait_for(with_client(), 40))


async def put_leased_key(client):
    lease = await client.lease(60)
    await client.put(b'failover', b'x', lease=lease)


async def put(client):
    await client.put(b'after', b'x')
    return True


async def has_leased_key(client):
    found = await client.get(b'failover')
    return found is not None and found.value == b'x'


def can_write(member):
    try:
        return run(put, member)
    except Exception:
        return False


members = range(len(ENDPOINTS))
check('keys', lambda: run(keys))
check('leases', lambda: run(leases))
check('locks', lambda: run(locks))
check('watch', lambda: run(watch))
check('members and status', lambda: run(maintenance))
run(put_leased_key)
request_action('kill the leader')
check('leader killed: writes continue', lambda: wait_until(lambda: any(can_write(member) for member in members), 'a write succeeds'))
request_action('restart the killed member')
check(
    'leader killed: the leased key exists',
    lambda: wait_until(lambda: all(run(has_leased_key, member) for member in members), 'every member has the key'),
)
