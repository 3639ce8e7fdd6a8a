/** Tests that `leasehold.v1.Watch` reports the cause of each deletion (W13), and that etcd's Watch is unaffected. */
import { afterEach, beforeEach, expect, test } from 'vitest';
import { extrasDataFormat } from '../../../../src/base/data-format.ts';
import type { Command } from '../../../../src/core/store/commands/command.ts';
import { wireType } from '../../../../src/server/api/wire/codec.ts';
import { toNumber } from '../../../../src/server/api/wire/int64.ts';
import { wire } from '../../../../src/server/api/wire/messages.ts';
import { del, put } from '../../../core/state/support/commands.ts';
import { bytes, Fixture, TypedStream, text, type WireClient } from '../wire-client.ts';

interface CausesResponse {
  readonly created: boolean;
  readonly events: readonly { readonly kv: { readonly key: Uint8Array } }[];
  readonly causes: readonly number[];
  readonly endedLeases: readonly number[];
}
const responseType = wireType<CausesResponse>('leasehold.v1.WatchCausesResponse');

let fixture: Fixture;
let client: WireClient;
beforeEach(async () => {
  fixture = await Fixture.start();
  client = fixture.client();
});
afterEach(() => fixture.stop());

const apply = (...commands: Command[]): void => {
  for (const command of commands) fixture.member.apply(command);
};

/** Returns the events under the prefix `k` as `key cause lease`. */
async function readEvents(count: number, create: object = {}): Promise<string[]> {
  const watch = new TypedStream(client.bidi('/leasehold.v1.Watch/Watch'), wire.WatchRequest, responseType);
  watch.send({ createRequest: { key: bytes('k'), rangeEnd: bytes('l'), startRevision: 1, ...create } });
  const events: string[] = [];
  while (events.length < count) {
    const response = await watch.next();
    response.events.forEach(({ kv }, i) => {
      events.push(`${text(kv.key)} ${response.causes[i] || '-'} ${toNumber(response.endedLeases[i] ?? 0)}`);
    });
  }
  watch.raw.cancel();
  return events;
}

const raise: Command = { type: 'raise', format: extrasDataFormat };
const grant = (id: bigint): Command => ({ type: 'grant', id, ttlMs: 5_000 });

test('a deletion reports a request, expiry or revoke as its cause, unless it predates the format upgrade', async () => {
  apply(
    put('k0', ''),
    del('k0'),
    raise,
    grant(7n),
    grant(8n),
    put('k1', '', { lease: 7n }),
    put('k2', '', { lease: 8n }),
  );
  apply(put('k3', '', { lease: 8n }), del('k3'), { type: 'revoke', id: 7n });
  const { state, term } = fixture.member;
  const { lessor } = state;
  apply({ type: 'expire', term, leases: [{ id: 8n, stamp: lessor.stampAt(lessor.slotOf(8n)) }] });
  const all = ['k0 - 0', 'k0 - 0', 'k1 - 0', 'k2 - 0', 'k3 - 0', 'k3 1 0', 'k1 3 7', 'k2 2 8'];
  expect(await readEvents(all.length)).toEqual(all);
  expect(await readEvents(1, { startRevision: 9 })).toEqual(['k2 2 8']);
});

test('a large revision has causes, with and without fragmentation', async () => {
  const many = 3_000;
  apply(raise, grant(9n), ...Array.from({ length: many }, (_, i) => put(`k${i}`, '', { lease: 9n })), {
    type: 'revoke',
    id: 9n,
  });
  for (const fragment of [false, true]) {
    const events = await readEvents(many, { startRevision: many + 2, fragment });
    expect(new Set(events.map((event) => event.replace(/^k\d+ /, '')))).toEqual(new Set(['3 9']));
  }
});

test('etcd’s Watch does not expose the cause', async () => {
  apply(raise, grant(7n), put('k', '', { lease: 7n }), { type: 'revoke', id: 7n });
  const watch = client.bidi('/etcdserverpb.Watch/Watch');
  watch.write(wire.WatchRequest.encode({ createRequest: { key: bytes('k'), startRevision: 3 } }));
  await watch.next();
  const response = wire.WatchResponse.decode(await watch.next());
  expect(response.events.map(({ kv }) => [toNumber(kv?.createRevision ?? 1), toNumber(kv?.lease ?? 1)])).toEqual([
    [0, 0],
  ]);
  watch.cancel();
});
