/** What etcd's clients get for a request that the wait after a recovery rejects (S16). */
import { expect, onTestFinished, test } from 'vitest';
import { wire } from '../../../../src/server/api/wire/messages.ts';
import { bytes, Fixture } from '../wire-client.ts';

async function startWaiting(leftMs) {
  const fixture = await Fixture.start();
  onTestFinished(() => fixture.stop());
  const { member } = fixture;
  member.apply({ type: 'beginWait', locksMs: leftMs, leasedKeysMs: leftMs, isExact: true, timeMs: 1 });
  member.apply({ type: 'grant', id: 7n, ttlMs: 60_000 });
  member.recoveryWait = { locksMs: leftMs, leasedKeysMs: leftMs };
  const endWait = () => {
    member.apply({ type: 'shortenWait', leftMs: 0 });
    member.recoveryWait = { locksMs: 0, leasedKeysMs: 0 };
  };
  const attempts = () => member.proposed.filter(({ type }) => type === 'put' || type === 'txn').length;
  return { member, client: fixture.client(), endWait, attempts };
}

const calls = [
  ['/v3lockpb.Lock/Lock', wire.LockRequest.encode({ name: bytes('name'), lease: 7 }), 'locks'],
  ['/etcdserverpb.KV/Put', wire.PutRequest.encode({ key: bytes('leader'), lease: 7 }), 'keys with a lease'],
];

test.each(calls)('%s with too short a deadline is refused with the time that is left', async (path, request, what) => {
  const { client } = await startWaiting(600_000);
  const text = expect.stringMatching(
    new RegExp(`^leasehold: ${what} wait after a recovery.*600 s are left.*recovery end`),
  );
  expect(await client.raw(path, request)).toEqual({ code: 14, text });
});

test.each(calls)('%s with enough time waits without further proposals, and then succeeds', async (path, request) => {
  const { client, endWait, attempts } = await startWaiting(1_000);
  const response = client.raw(path, request, {}, 60_000);
  await expect.poll(attempts).toBe(1);
  endWait();
  expect(await response).toBeInstanceOf(Uint8Array);
  expect(attempts()).toBe(2);
});

test('a waiting request is refused when its member stops', async () => {
  const { member, client, attempts } = await startWaiting(1_000);
  const [[path, request]] = calls;
  const response = client.raw(path, request, {}, 60_000);
  await expect.poll(attempts).toBe(1);
  member.isStopping = true;
  expect(await response).toMatchObject({ code: 14 });
});
