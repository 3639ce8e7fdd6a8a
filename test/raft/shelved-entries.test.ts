/** Entries that are applied and sent leave their own memory, and stay what they were. */
import fc from 'fast-check';
import { expect, onTestFinished, test, vi } from 'vitest';
import { RaftLog } from '../../src/raft/log.ts';
import type { Entry } from '../../src/store/entry.ts';
import { entry, LoneMember, restored } from './lone-member.ts';

const all = Number.POSITIVE_INFINITY;
/** No two slabs of the shelf get the same bytes. */
const sized = (index: number, term: number, size: number): Entry => ({
  index,
  term,
  kind: index % 3 === 0 ? 'configuration' : 'commands',
  payload: Buffer.alloc(size, `${index}/${term}: 7 bytes`),
});
const textOf = ({ index, term, kind, payload }: Entry): string =>
  `${index} ${term} ${kind} ${Buffer.from(payload).toString('latin1')}`;

function appended(log: RaftLog, size: number, term = 1): Entry {
  const next = sized(log.lastIndex + 1, term, size);
  log.append([next]);
  log.takeUnwritten(all);
  log.writeDone();
  return next;
}

test('R3: a log gives the entries that it was given, whatever is shelved, dropped or cut; and those that it gave stay', {
  tags: ['slow'],
}, () => {
  const step = fc.record({
    does: fc.constantFrom('append', 'append', 'append', 'shelve', 'shelve', 'compact', 'cut', 'install', 'replace'),
    size: fc.constantFrom(0, 1, 100, 30_000, 65_535, 65_536, 150_000),
    share: fc.double({ min: 0, max: 1, noNaN: true }),
  });
  const trial = fc.property(fc.array(step, { maxLength: 40, size: 'max' }), (steps) => {
    let model = [sized(1, 1, 5)];
    let term = 1;
    const log = new RaftLog({ index: 0, term: 0 }, model);
    const given: (readonly [Entry, Entry])[] = [];
    for (const { does, size, share } of steps) {
      const index = log.base.index + Math.round(share * model.length);
      const base = { index, term: log.term(index) as number };
      if (does === 'append') model.push(appended(log, size, term));
      else if (does === 'shelve') log.shelve(index);
      else if (does === 'compact') log.compact(base);
      else if (does === 'install') log.install(base);
      else if (does === 'replace') log.install({ index, term: ++term });
      else if (index > log.base.index) {
        log.cutFrom(index);
        term++;
      }
      model = model.filter((each) => each.index > log.base.index && each.index <= log.lastIndex);
      const entries = log.slice(log.base.index + 1, log.lastIndex, all);
      const bytes = model.reduce((sum, { payload }) => sum + payload.length, 0);
      expect([entries.length, log.bytes, log.payloadBytes(log.base.index + 1, log.lastIndex)]).toEqual([
        model.length,
        bytes,
        bytes,
      ]);
      for (const [at, each] of entries.entries()) given.push([each, model[at] as Entry]);
    }
    expect(given.filter(([got, wanted]) => textOf(got) !== textOf(wanted)).length).toBe(0);
  });
  fc.assert(trial, { numRuns: 150 });
});

test.each(['compact', 'install'] as const)('a log of a steady size takes no new memory: %s', (drops) => {
  const log = new RaftLog({ index: 0, term: 0 }, []);
  const round = (): void => {
    for (let i = 0; i < 64; i++) log.shelve(appended(log, 16_384).index);
    log[drops]({ index: log.lastIndex - 10, term: 1 });
  };
  for (let i = 0; i < 3; i++) round();
  const allocations = vi.spyOn(Buffer, 'allocUnsafeSlow');
  onTestFinished(() => allocations.mockRestore());
  for (let i = 0; i < 10; i++) round();
  expect(allocations).not.toHaveBeenCalled();
});

test('one call copies a limited number of bytes, and never a huge or a tiny payload', () => {
  const log = new RaftLog({ index: 0, term: 0 }, []);
  const entries = [3, 1, 1, 1 / 1_024, 1].map((mib) => appended(log, mib * 2 ** 20));
  const shelved = (): boolean[] => {
    log.shelve(5, 1_025);
    return log.slice(1, 5, all).map(({ payload }, at) => payload !== entries[at]?.payload);
  };
  expect([shelved(), shelved()]).toEqual([
    [false, true, true, false, false],
    [false, true, true, false, true],
  ]);
});

test('one call shelves a limited number of small entries, and a slice of them is one copy', () => {
  const log = new RaftLog({ index: 0, term: 0 }, []);
  for (let i = 0; i < 5_000; i++) appended(log, 10);
  log.shelve(5_000);
  expect(log.shelved).toBe(2_029);
  expect(new Set(log.slice(1, log.shelved, all).map(({ payload }) => payload.buffer)).size).toBe(1);
});

test('a log that was long gives most of its memory back', () => {
  const log = new RaftLog({ index: 0, term: 0 }, []);
  const round = (): void => {
    for (let i = 0; i < 20; i++) log.shelve(appended(log, 2 ** 20).index);
    log.compact({ index: log.lastIndex, term: 1 });
  };
  round();
  const allocations = vi.spyOn(Buffer, 'allocUnsafeSlow');
  onTestFinished(() => allocations.mockRestore());
  round();
  expect(allocations.mock.calls.reduce((sum, [bytes]) => sum + bytes, 0)).toBe(12 * 2 ** 20);
});

test('a follower that is far behind gets shelved entries two appends a turn, until it has all', () => {
  const member = new LoneMember(restored(3));
  member.lead([2n, 3n]);
  member.ack(2n, 2);
  const payloads = Array.from({ length: 9 }, (_, n) => Buffer.alloc(2 ** 20, n));
  for (const payload of payloads) {
    member.raft.propose('commands', payload);
    member.turn();
    member.ack(2n, member.raft.commit + 1);
  }
  const rest = { accepted: true, match: 2, hintIndex: 0, hintTerm: 0, needsSnapshot: false, round: 0 };
  member.raft.step({ type: 'appendReply', from: 3n, to: 1n, term: member.raft.term, ...rest });
  const turns = Array.from({ length: 6 }, () =>
    (member.raft.takeReady()?.messages ?? []).flatMap((each) => (each.type === 'append' ? each.entries : [])),
  );
  expect(turns.map(({ length }) => length)).toEqual([2, 2, 2, 2, 1, 0]);
  expect(turns.flat().map(({ payload }, n) => payloads[n]?.equals(payload))).toEqual(payloads.map(() => true));
});

test('a leader shelves an entry once it is applied and has gone to the followers that keep up', () => {
  const shelve = vi.spyOn(RaftLog.prototype, 'shelve');
  onTestFinished(() => shelve.mockRestore());
  const member = new LoneMember(restored(3));
  member.lead([2n, 3n]);
  const commit = (): void => {
    member.raft.propose('commands', Buffer.alloc(2 ** 20));
    member.turn();
    member.ack(2n, member.raft.commit + 1);
  };
  // Member 3 has not answered yet.
  member.ack(2n, 2);
  commit();
  expect([member.raft.commit, shelve.mock.lastCall]).toEqual([3, [3, 1_024]]);
  member.ack(3n, 3);
  for (let i = 0; i < 40; i++) commit();
  const lastSent = member.lastTo(3n, 'append')?.entries.at(-1)?.index;
  expect(lastSent).toBeLessThan(member.raft.commit);
  expect(shelve.mock.lastCall).toEqual([lastSent, 1_024]);
});

test('a follower shelves what it has applied', () => {
  const shelve = vi.spyOn(RaftLog.prototype, 'shelve');
  onTestFinished(() => shelve.mockRestore());
  const member = new LoneMember(restored(3));
  const entries = [entry(2, 1), entry(3, 1)];
  member.hear({ type: 'append', from: 2n, to: 1n, term: 1, prevIndex: 1, prevTerm: 1, commit: 2, round: 0, entries });
  expect(shelve.mock.lastCall).toEqual([2, 1_024]);
});
