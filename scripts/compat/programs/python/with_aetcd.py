"""Test program for the unmodified aetcd: gRPC on asyncio."""

import asyncio

import aetcd
from report import ENDPOINTS, check, request_action, until

loop = asyncio.new_event_loop()


def client_of(member):
    host, port = ENDPOINTS[member]
    return aetcd.Client(host=host, port=port, timeout=10)


async def keys(client):
    for name in (b'a', b'b'):
        await client.put(b'keys/' + name, name)
    swapped = await client.replace(b'keys/a', b'a', b'c'), await client.replace(b'keys/a', b'a', b'd')
    found = [(each.key, each.value, each.version) for each in await client.get_prefix(b'keys/')]
    await client.delete_prefix(b'keys/')
    return swapped, found, await client.get(b'keys/a')


async def leases(client):
    lease = await client.lease(60)
    await client.put(b'leased', b'x', lease=lease)
    seen = await lease.keys(), await lease.granted_ttl()
    await lease.refresh()
    await lease.revoke()
    return seen, await client.get(b'leased')


async def locks(client):
    one, other = client.lock(b'door', 60), client.lock(b'door', 60)
    taken = await one.acquire(), await other.acquire(timeout=1)
    await one.release()
    return taken, await other.acquire(), await other.release()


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
    return len([each async for each in client.members()]), status.db_size > 0, [each async for each in client.list_alarms()]


def run(scenario, member=0):
    async def whole():
        async with client_of(member) as client:
            return await scenario(client)

    return loop.run_until_complete(asyncio.wait_for(whole(), 40))


async def hold(client):
    lease = await client.lease(60)
    await client.put(b'through', b'x', lease=lease)


async def after(client):
    await client.put(b'after', b'x')
    return True


async def held(client):
    found = await client.get(b'through')
    return found is not None and found.value == b'x'


def passes(member):
    try:
        return run(after, member)
    except Exception:
        return False


members = range(len(ENDPOINTS))
check('keys', lambda: run(keys))
check('leases', lambda: run(leases))
check('locks', lambda: run(locks))
check('watch', lambda: run(watch))
check('members and status', lambda: run(maintenance))
run(hold)
request_action('kill the leader')
check('leader killed: writes continue', lambda: until(lambda: any(passes(member) for member in members), 'a write passes'))
request_action('start it again')
check(
    'leader killed: the leased key is there',
    lambda: until(lambda: all(run(held, member) for member in members), 'every member has the key'),
)
