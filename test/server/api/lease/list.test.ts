/** Tests leasehold.v1.Lease/List. */
import { afterEach, beforeEach, expect, test } from 'vitest';
import { type Sparse, wireType } from '../../../../src/server/api/wire/codec.ts';
import { type Int, toBigInt, toNumber } from '../../../../src/server/api/wire/int64.ts';
import { wire } from '../../../../src/server/api/wire/messages.ts';
import { put } from '../../../core/state/support/commands.ts';
import { bytes, Fixture, text } from '../wire-client.ts';

interface LeaseInfo {
  readonly id: Int;
  readonly grantedMs: Int;
  readonly leftMs: Int;
  readonly keyCount: Int;
  readonly keys: readonly Uint8Array[];
}
const ListResponse = wireType<{ readonly leases: readonly LeaseInfo[]; readonly next: Int }>(
  'leasehold.v1.ListResponse',
);

let fixture: Fixture;
beforeEach(async () => {
  fixture = await Fixture.start();
});
afterEach(() => fixture.stop());

async function list(request: Sparse<Parameters<typeof wire.ListRequest.encode>[0]> = {}, headers = {}) {
  const path = '/leasehold.v1.Lease/List';
  const { leases, next } = await fixture.client().call(path, wire.ListRequest, ListResponse, request, headers);
  const shown = leases.map(({ id, grantedMs, leftMs, keyCount, keys }) => [
    toBigInt(id),
    ...[grantedMs, leftMs, keyCount].map(toNumber),
    keys.map(text).join(),
  ]);
  return { shown, next: toBigInt(next) };
}

test('lists leases with their TTLs and keys, with paging and filters', async () => {
  const { member } = fixture;
  for (const [id, ttlMs] of [
    [7n, 9_000],
    [-3n, 400],
    [8n, 60_000],
  ] as const) {
    member.apply({ type: 'grant', id, ttlMs });
  }
  for (const key of ['w/b', 'w/a', 'x']) member.apply(put(key, 'v', { lease: 8n }));
  member.nowMs = 500;
  const [seven, eight, minus] = [
    [7n, 9_000, 8_500, 0, ''],
    [8n, 60_000, 59_500, 3, 'w/a,w/b,x'],
    [-3n, 400, 0, 0, ''],
  ];
  expect(await list()).toEqual({ shown: [seven, eight, minus], next: 0n });
  expect(member.barriers).toBe(1);
  expect(await list({ limit: 1 })).toEqual({ shown: [seven], next: 7n });
  expect((await list({ leftBelowMs: 9_000 })).shown).toEqual([seven, minus]);
  expect((await list({ key: bytes('w/'), rangeEnd: bytes('w0'), keysMax: 1 })).shown).toEqual([
    [8n, 60_000, 59_500, 3, 'w/a'],
  ]);
  expect((await list({ key: bytes('w/b') })).shown).toEqual([[8n, 60_000, 59_500, 3, 'w/b']]);
  member.failWith = 'noLeader';
  await expect(list()).rejects.toMatchObject({ code: 14 });
});
