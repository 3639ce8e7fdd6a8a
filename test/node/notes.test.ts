/** What a member remembers of ended leases and of incidents. */
import { expect, test } from 'vitest';
import { Notes } from '../../src/node/notes.ts';

const clock = (hostMs: number, stalledMs = 0) => ({ hostMs, stalledMs });

test('the last end of an id is known until 65,536 more have followed', () => {
  const notes = new Notes();
  notes.stateBegan(5);
  const end = (id: bigint, revision: number): void =>
    notes.ended(id, 2_000, { cause: 'expired', keyCount: 1, revision }, 6 + revision, 3);
  expect(notes.endOf(7n)).toBeUndefined();
  notes.look(1n, clock(100));
  end(7n, 1);
  end(-7n, 2);
  notes.look(1n, clock(200));
  end(7n, 3);
  expect(notes.endOf(7n)).toEqual({
    id: 7n,
    grantedMs: 2_000,
    cause: 'expired',
    keyCount: 1,
    revision: 3,
    atMs: 200,
    lateMs: 3,
  });
  expect([notes.endOf(-7n)?.atMs, notes.endAt(0)?.revision, notes.endAt(3)]).toEqual([100, 1, undefined]);
  for (let id = 1_000n; id < 1_000n + 65_535n; id++) end(id, 4);
  expect([notes.endOf(7n)?.revision, notes.endOf(-7n), notes.endAt(1)]).toEqual([3, undefined, undefined]);
  end(8n, 5);
  expect([notes.endOf(7n), notes.endOf(8n)?.revision]).toEqual([undefined, 5]);
});

test('what the log repeats after a start ended before it, nobody knows when', () => {
  const notes = new Notes();
  notes.stateBegan(10);
  notes.look(1n, clock(500));
  notes.ended(1n, 2_000, { cause: 'revoked', keyCount: 0, revision: 0 }, 10, 0);
  notes.ended(2n, 2_000, { cause: 'revoked', keyCount: 0, revision: 0 }, 11, 0);
  expect([notes.endOf(1n)?.atMs, notes.endOf(2n)?.atMs]).toEqual([0, 500]);
});

test('incidents are changes of leader, stalls, and states that came from elsewhere; the last thousand at least', () => {
  const notes = new Notes();
  notes.stateBegan(0);
  notes.look(0n, clock(1));
  notes.look(3n, clock(2));
  notes.look(3n, clock(3, 250));
  notes.stateBegan(9);
  expect(notes.incidents).toEqual([
    { type: 'leader', member: 3n, atMs: 2 },
    { type: 'stalled', ms: 250, atMs: 3 },
    { type: 'installed', atMs: 3 },
  ]);
  for (let at = 0; at < 5_000; at++) notes.look(BigInt(at % 2), clock(10 + at, 250));
  expect(notes.incidents.length).toBeGreaterThanOrEqual(1_000);
  expect(notes.incidents.length).toBeLessThan(2_000);
  expect(notes.incidents.at(-1)).toEqual({ type: 'leader', member: 1n, atMs: 5_009 });
});

test('a freeze is noted when it begins and when it ends', () => {
  const notes = new Notes();
  for (const [at, frozenForMs] of [0, 1, 101, 0, 0].entries()) notes.look(0n, { ...clock(100 * at), frozenForMs });
  expect(notes.incidents).toEqual([
    { type: 'frozen', atMs: 100 },
    { type: 'thawed', ms: 200, atMs: 300 },
  ]);
});
