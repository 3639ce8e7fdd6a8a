/** @module-tag slow */
import { describe, expect, it } from 'vitest';
import { Prng } from '../../../src/base/prng.ts';
import type { WriteGroup } from '../../../src/core/raft/entry.ts';
import { MemoryFiles } from '../../../src/storage/format/memory-files.ts';
import { MemoryWal, type MemoryWalOpenOptions } from '../../../src/storage/format/memory-wal.ts';
import { segmentName } from '../../../src/storage/format/wal-segment.ts';
import { type ReopenResult, type WalHarness, walContract } from './wal-contract.ts';
import { entries, entry, hardState, LogModel } from './wal-model.ts';

const identity = { clusterId: 0xc1n, memberId: 0xa1n, generation: 1 };
const start = { index: 0, term: 0 };
const first: WriteGroup = { hardState: hardState(1, 0n, 1), entries: [entry(1, 1)] };

class MemoryHarness implements WalHarness {
  #wal: MemoryWal | undefined;

  get wal(): MemoryWal {
    if (this.#wal === undefined) throw new Error('no log was created');
    return this.#wal;
  }

  async create(base: { index: number; term: number }, initial: WriteGroup, segmentBytes: number): Promise<void> {
    this.#wal = MemoryWal.create(new MemoryFiles(), { identity, base, initial, segmentBytes });
  }

  async write(group: WriteGroup): Promise<void> {
    const wal = this.wal;
    let ended = false;
    wal.write(group, (error) => {
      if (error !== undefined) throw error;
      ended = true;
    });
    await Promise.resolve();
    wal.completeSync();
    expect(ended).toBe(true);
  }

  async reopen(expected: Omit<MemoryWalOpenOptions, 'identity'> = {}): Promise<ReopenResult> {
    const opened = this.wal.reopen(expected);
    if (opened.type === 'damage') throw new Error(`${opened.file} at ${opened.offset}: ${opened.description}`);
    this.#wal = opened.wal;
    return opened;
  }

  async crashDuring(group: WriteGroup, prng: Prng): Promise<ReopenResult & { acknowledged: boolean }> {
    this.wal.write(group, () => {
      throw new Error('a write that crashed was acknowledged');
    });
    this.wal.crash(prng);
    return { ...(await this.reopen()), acknowledged: false };
  }

  async segmentNames(): Promise<string[]> {
    return this.wal.files.names();
  }

  async end(): Promise<void> {
    this.#wal = undefined;
  }
}

walContract('in memory', async () => new MemoryHarness(), Number(process.env['SEEDS'] ?? 300));

describe('MemoryWal', () => {
  it('loses an unsynced write in some crashes, keeps it in others, and never a synced one', () => {
    const outcomes = new Set<number>();
    for (let seed = 1; seed <= 40; seed++) {
      const wal = MemoryWal.create(new MemoryFiles(), { identity, base: start, initial: first });
      wal.write({ hardState: undefined, entries: entries(2, 4, 1, 600) }, () => undefined);
      wal.completeSync();
      wal.write({ hardState: undefined, entries: entries(5, 8, 1, 600) }, () => undefined);
      wal.crash(new Prng(seed, 'crash'));
      const opened = wal.reopen();
      if (opened.type === 'damage') throw new Error(`seed ${seed}: ${opened.description}`);
      outcomes.add(opened.loaded.entries.length);
    }
    expect([...outcomes].sort()).toEqual([4, 8]);
  });

  it('keeps the term and vote of a torn group if a copy is intact, but not its commit index', () => {
    const group: WriteGroup = { hardState: hardState(5, 3n, 9), entries: entries(5, 9, 5, 900) };
    const kept = new Set<string>();
    for (let seed = 1; seed <= 200; seed++) {
      const wal = MemoryWal.create(new MemoryFiles(), { identity, base: start, initial: first });
      wal.write({ hardState: hardState(2, 0n, 4), entries: entries(2, 8, 2) }, () => undefined);
      wal.completeSync();
      const before = LogModel.created(start, first).after({
        hardState: hardState(2, 0n, 4),
        entries: entries(2, 8, 2),
      });
      wal.write(group, () => undefined);
      wal.crash(new Prng(seed, 'torn vote'));
      const opened = wal.reopen();
      if (opened.type === 'damage') throw new Error(`seed ${seed}: ${opened.description}`);
      const text = LogModel.of(opened.loaded).text();
      kept.add(text);
      expect([before.text(), before.withVoteOf(group).text(), before.after(group).text()]).toContain(text);
      // The repair is durable: reopening finds the same log, with nothing torn.
      const again = opened.wal.reopen();
      if (again.type === 'damage') throw new Error(`seed ${seed}: ${again.description}`);
      expect(LogModel.of(again.loaded).text()).toBe(text);
      expect(again.droppedTornGroup).toBe(false);
    }
    expect(kept.size).toBe(3);
  });

  it('fails permanently after a failed sync, whose data may persist', () => {
    const lengths = new Set<number>();
    for (let seed = 1; seed <= 30; seed++) {
      const wal = MemoryWal.create(new MemoryFiles(), { identity, base: start, initial: first });
      const errors: (Error | undefined)[] = [];
      wal.write({ hardState: undefined, entries: [entry(2, 1)] }, (error) => errors.push(error));
      wal.failSync(new Error('EIO'), new Prng(seed, 'fail'));
      wal.write({ hardState: undefined, entries: [entry(2, 1)] }, (error) => errors.push(error));
      wal.completeSync();
      expect(errors.map((error) => error?.message)).toEqual(['EIO', 'EIO']);
      const opened = wal.reopen();
      if (opened.type === 'damage') throw new Error(`seed ${seed}: ${opened.description}`);
      lengths.add(opened.loaded.entries.length);
    }
    expect([...lengths].sort()).toEqual([1, 2]);
  });

  it('syncs the directory before sealing, so a crash during a rollover loses nothing', () => {
    // M21: with the name synced only after the seal, the crash below would lose the segment that holds synced groups.
    for (let seed = 1; seed <= 200; seed++) {
      const prng = new Prng(seed, 'names');
      const wal = MemoryWal.create(new MemoryFiles(), { identity, base: start, initial: first, segmentBytes: 2048 });
      let model = LogModel.created(start, first);
      const writes = prng.between(1, 6);
      for (let i = 0; i < writes; i++) {
        const group: WriteGroup = { hardState: undefined, entries: [entry(model.last.index + 1, 1, 500)] };
        wal.write(group, () => undefined);
        wal.completeSync();
        model = model.after(group);
      }
      const big: WriteGroup = { hardState: undefined, entries: [entry(model.last.index + 1, 1, 9000)] };
      wal.write(big, () => undefined);
      wal.crash(prng);
      const opened = wal.reopen();
      if (opened.type === 'damage') throw new Error(`seed ${seed}: ${opened.file} ${opened.description}`);
      expect([model.text(), model.after(big).text()]).toContain(LogModel.of(opened.loaded).text());
    }
  });

  it('rejects a segment from another log of the same member', () => {
    const make = (salt: bigint): MemoryWal => {
      const wal = MemoryWal.create(new MemoryFiles(), {
        identity,
        base: start,
        initial: first,
        segmentBytes: 2048,
        salt,
      });
      for (let i = 2; i < 10; i++) {
        wal.write({ hardState: undefined, entries: [entry(i, 1, 500)] }, () => undefined);
        wal.completeSync();
      }
      return wal;
    };
    const original = make(1n);
    const other = make(2n);
    original.files.put(segmentName(2), other.files.bytes(segmentName(2)));
    expect(original.reopen()).toMatchObject({
      type: 'damage',
      file: segmentName(2),
      description: expect.stringMatching(/another log/),
    });
  });
});
