/** Tests the history of revocations and incidents. */
import { expect, test } from 'vitest';
import { LeaseHistory } from '../../../src/core/node/lease-history.ts';

const clock = (hostMs: number, stalledMs = 0) => ({ hostMs, stalledMs });

test('the latest revocation of an id is kept until 65,536 more have followed', () => {
  const history = new LeaseHistory();
  history.onStateLoaded(5);
  const expire = (id: bigint, revision: number): void =>
    history.recordRevocation(id, 2_000, { cause: 'expired', keyCount: 1, revision }, 6 + revision, 3);
  expect(history.findRevocation(7n)).toBeUndefined();
  history.observe(1n, clock(100));
  expire(7n, 1);
  expire(-7n, 2);
  history.observe(1n, clock(200));
  expire(7n, 3);
  expect(history.findRevocation(7n)).toEqual({
    id: 7n,
    grantedMs: 2_000,
    cause: 'expired',
    keyCount: 1,
    revision: 3,
    atMs: 200,
    lateMs: 3,
  });
  expect([history.findRevocation(-7n)?.atMs, history.revocationAt(0)?.revision, history.revocationAt(3)]).toEqual([
    100,
    1,
    undefined,
  ]);
  for (let id = 1_000n; id < 1_000n + 65_535n; id++) expire(id, 4);
  expect([history.findRevocation(7n)?.revision, history.findRevocation(-7n), history.revocationAt(1)]).toEqual([
    3,
    undefined,
    undefined,
  ]);
  expire(8n, 5);
  expect([history.findRevocation(7n), history.findRevocation(8n)?.revision]).toEqual([undefined, 5]);
});

test('revocations replayed after a restart have no timestamp', () => {
  const history = new LeaseHistory();
  history.onStateLoaded(10);
  history.observe(1n, clock(500));
  history.recordRevocation(1n, 2_000, { cause: 'revoked', keyCount: 0, revision: 0 }, 10, 0);
  history.recordRevocation(2n, 2_000, { cause: 'revoked', keyCount: 0, revision: 0 }, 11, 0);
  expect([history.findRevocation(1n)?.atMs, history.findRevocation(2n)?.atMs]).toEqual([0, 500]);
});

test('at least the last thousand leader changes, stalls and snapshot installations are kept', () => {
  const history = new LeaseHistory();
  history.onStateLoaded(0);
  history.observe(0n, clock(1));
  history.observe(3n, clock(2));
  history.observe(3n, clock(3, 250));
  history.onStateLoaded(9);
  expect(history.incidents).toEqual([
    { type: 'leader', member: 3n, atMs: 2 },
    { type: 'stalled', ms: 250, atMs: 3 },
    { type: 'installed', atMs: 3 },
  ]);
  for (let at = 0; at < 5_000; at++) history.observe(BigInt(at % 2), clock(10 + at, 250));
  expect(history.incidents.length).toBeGreaterThanOrEqual(1_000);
  expect(history.incidents.length).toBeLessThan(2_000);
  expect(history.incidents.at(-1)).toEqual({ type: 'leader', member: 1n, atMs: 5_009 });
});

test('the start and the end of a freeze are recorded', () => {
  const history = new LeaseHistory();
  for (const [at, frozenForMs] of [0, 1, 101, 0, 0].entries()) history.observe(0n, { ...clock(100 * at), frozenForMs });
  expect(history.incidents).toEqual([
    { type: 'frozen', atMs: 100 },
    { type: 'thawed', ms: 200, atMs: 300 },
  ]);
});
