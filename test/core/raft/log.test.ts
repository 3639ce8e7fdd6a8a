import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { RaftLog } from '../../../src/core/raft/log.ts';
import { entry } from './support/harness.ts';

function createLog(...terms: number[]): RaftLog {
  const log = new RaftLog({ index: 0, term: 0 }, []);
  log.append(terms.map((term, i) => entry(i + 1, term)));
  return log;
}

describe('RaftLog', () => {
  test('a write in flight does not mark truncated entries as persisted', () => {
    const log = createLog(1, 1, 1);
    expect(log.takeUnwritten(1e6)).toHaveLength(3);
    log.truncateFrom(2);
    log.append([entry(2, 2)]);
    log.finishWrite();
    expect(log.persisted).toBe(1);
    expect(log.takeUnwritten(1e6)).toEqual([entry(2, 2)]);
    log.finishWrite();
    expect(log.persisted).toBe(2);
  });

  test('an entry that is truncated and appended again during a write must be rewritten', () => {
    const log = createLog(1, 1);
    log.takeUnwritten(1e6);
    log.truncateFrom(2);
    log.append([entry(2, 1)]);
    log.finishWrite();
    expect(log.persisted).toBe(1);
    expect(log.takeUnwritten(1e6)).toHaveLength(1);
  });

  test('truncation lowers the written and persisted indexes', () => {
    const log = createLog(1, 1, 1);
    log.takeUnwritten(1e6);
    log.finishWrite();
    log.truncateFrom(2);
    expect([log.written, log.persisted, log.lastIndex]).toEqual([1, 1, 1]);
  });

  test('up to date: the later term wins, then the longer log (Raft thesis 3.6.1)', () => {
    const log = createLog(1, 2, 2);
    expect(log.isUpToDate(3, 2)).toBe(true);
    expect(log.isUpToDate(2, 2)).toBe(false);
    expect(log.isUpToDate(1, 3)).toBe(true);
    expect(log.isUpToDate(9, 1)).toBe(false);
  });

  test.each([2 ** 30, 2 ** 31, 2 ** 32, 2 ** 51])('findConflictByTerm works above index %d', (base) => {
    const entries = [1, 2, 2, 3, 3].map((term, i) => entry(base + i + 1, term));
    const log = new RaftLog({ index: base, term: 1 }, entries);
    expect(log.findConflictByTerm(base + 5, 2)).toBe(base + 3);
  });

  test('findConflictByTerm returns the last index up to `index` whose term is at most `term`', async () => {
    await fc.assert(
      fc.property(
        fc.array(fc.integer({ min: 1, max: 6 }), { maxLength: 20 }),
        fc.integer({ min: 0, max: 25 }),
        fc.integer({ min: 0, max: 7 }),
        (steps, index, term) => {
          const terms = [...steps].sort((a, b) => a - b);
          const log = createLog(...terms);
          let expected = Math.min(index, terms.length);
          while (expected > 0 && (terms[expected - 1] as number) > term) expected--;
          expect(log.findConflictByTerm(index, term)).toBe(expected);
        },
      ),
    );
  });

  test('a slice respects its byte limit but contains at least one entry', () => {
    const log = new RaftLog({ index: 0, term: 0 }, []);
    log.append([1, 2, 3].map((index) => entry(index, 1, 'x'.repeat(10))));
    expect(log.slice(1, 3, 5)).toHaveLength(1);
    expect(log.slice(1, 3, 20)).toHaveLength(2);
    expect(log.slice(1, 2, 1000)).toHaveLength(2);
    expect(log.slice(4, 3, 1000)).toHaveLength(0);
  });

  test('compaction keeps the term of the base and requires durable entries', () => {
    const log = createLog(1, 1, 2);
    expect(() => log.compact({ index: 2, term: 1 })).toThrow('must be on disk');
    log.takeUnwritten(1e6);
    log.finishWrite();
    log.compact({ index: 2, term: 1 });
    expect([log.base, log.term(1), log.term(2), log.term(3)]).toEqual([{ index: 2, term: 1 }, undefined, 1, 2]);
    expect(log.findConflictByTerm(1, 9)).toBe(1);
  });

  test('restore keeps the suffix only if the entry at the new base matches', () => {
    const same = createLog(1, 1, 2);
    same.restore({ index: 2, term: 1 });
    expect([same.lastIndex, same.persisted]).toEqual([3, 3]);
    const other = createLog(1, 1, 2);
    other.restore({ index: 2, term: 2 });
    expect([other.lastIndex, other.lastTerm, other.persisted]).toEqual([2, 2, 2]);
  });

  test('indexBeforeTail respects both the byte and the entry limit', () => {
    const log = new RaftLog({ index: 0, term: 0 }, []);
    log.append([1, 2, 3].map((index) => entry(index, 1, 'x'.repeat(10))));
    expect([0, 10, 29, 30].map((bytes) => log.indexBeforeTail(3, bytes))).toEqual([3, 2, 1, 0]);
    expect([10, 29, 30].map((bytes) => log.indexBeforeTail(2, bytes))).toEqual([2, 1, 1]);
  });
});
