/** Tests that `lease.explain()` distinguishes a process pause from unresponsive members. */
import { expect, test } from 'vitest';
import { Client } from '../../../src/client/client.ts';
import { FakeMembers } from './fake-members.ts';
import { FakeTime } from './fake-time.ts';

async function setUp() {
  const time = new FakeTime();
  const members = new FakeMembers(time, 1);
  members.expiring = true;
  const client = new Client({ endpoints: members.endpoints, clock: time, connect: members.connect });
  const lease = await client.lease({ ttl: '10s', id: 5n, label: 'job' });
  await time.advance(12_000);
  expect(lease.explain()).toMatchObject({ lost: undefined, pausedFor: 0 });
  expect(lease.explain().text).toMatch(/^lease job 0x5 is held; it was renewed \d(\.\d)? s ago$/);
  return { time, members, client, lease };
}

test('reports the length of a pause, and keeps reporting it later', async () => {
  const { time, client, lease } = await setUp();
  time.stall(12_000);
  const explanation = lease.explain();
  expect(explanation).toMatchObject({ lost: 'unreachable', cause: undefined });
  expect(explanation.pausedFor).toBeGreaterThan(10_000);
  expect(explanation.text).toMatch(
    /^lease job 0x5 was lost: this process was paused for 1[12](\.\d)? s; the TTL is 10 s$/,
  );
  await time.advance(60_000);
  expect(lease.explain()).toEqual(explanation);
  await client.close();
});

test('reports how long members were unresponsive', async () => {
  const { time, members, client, lease } = await setUp();
  for (const member of members.members) member.silent = true;
  await time.advance(12_000);
  expect(lease.explain()).toMatchObject({ lost: 'unreachable', pausedFor: 0 });
  expect(lease.explain().text).toMatch(
    /^lease job 0x5 was lost: no member responded to a renewal for 9\.\d+ s, though this/,
  );
  await client.close();
});

test('reports a revoked or released lease', async () => {
  const { time, members, client, lease } = await setUp();
  const other = await client.lease({ ttl: '10s', id: 6n });
  members.leases.delete(5n);
  await time.advance(4_000);
  expect(lease.explain().text).toBe('lease job 0x5 was revoked, by this process or another');
  await other.detach();
  expect(other.explain()).toMatchObject({ lost: 'closed', text: 'lease 0x6 was released by this process' });
  await client.close();
});

test.each([
  ['a blocked event loop', (time: FakeTime) => time.stall(12_000)],
  ['a suspended machine', (time: FakeTime) => (time.wallAheadMs += 12_000)],
])('the error of a lease that was lost to %s names the pause', async (_, pause) => {
  const { time, client, lease } = await setUp();
  const loop = client.keepAlive(5n)[Symbol.asyncIterator]();
  await loop.next();
  pause(time);
  const message = /is lost: this process was paused for 1[12](\.\d)? s; the TTL is 10 s\. Use a TTL that/;
  expect(lease.signal.reason).toMatchObject({ code: 'lease_lost', message: expect.stringMatching(message) });
  await expect(loop.next()).rejects.toThrow(message);
  await client.close();
});
