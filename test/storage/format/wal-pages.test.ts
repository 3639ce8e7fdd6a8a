/**
 * A power failure may destroy every 4 KiB page that the write in flight touches. That must never lose synced data, even
 * in a log from an older release, or if replay is interrupted too.
 */
import { describe, expect, it } from 'vitest';
import { Prng } from '../../../src/base/prng.ts';
import type { LogBase, WriteGroup } from '../../../src/core/raft/entry.ts';
import { MemoryFiles } from '../../../src/storage/format/memory-files.ts';
import { MemoryWal } from '../../../src/storage/format/memory-wal.ts';
import { encodeGroup } from '../../../src/storage/format/wal-group.ts';
import {
  encodeSegmentHeader,
  PAGE_BYTES,
  SECTOR_BYTES,
  segmentKey,
  segmentName,
  type WalStep,
} from '../../../src/storage/format/wal-segment.ts';
import { freshTail, WalTail } from '../../../src/storage/format/wal-tail.ts';
import { crashDuringRepair } from '../../sim/faults/corruption.ts';
import { entry, hardState, LogModel, randomGroup } from './wal-model.ts';

const identity = { clusterId: 0xc1n, memberId: 0xa1n, generation: 1 };
const start: LogBase = { index: 0, term: 0 };
const first: WriteGroup = { hardState: hardState(1, 0n, 1), entries: [entry(1, 1)] };
const segmentBytes = 64 * 1024;
const seeds = Number(process.env['SEEDS'] ?? 200);

/** A log as versions up to 0.1 wrote it: one segment, group after group, each at the next sector. */
function createLegacyLog(groups: readonly WriteGroup[], sizeBytes = segmentBytes): MemoryFiles {
  const header = encodeSegmentHeader({ ...identity, salt: 1n, number: 1, sizeBytes });
  const file = Buffer.concat([header], sizeBytes);
  let [offset, number, chainBefore, base, state] = [SECTOR_BYTES, 1, 0, start, hardState(0, 0n, 0)];
  for (const { hardState: next = state, entries } of groups) {
    const voteCopy = next.term !== state.term || next.vote !== state.vote;
    const key = segmentKey(header);
    const fields = { key, segment: 1, offset, firstSegment: 1, number, chainBefore, base, hardState: next, voteCopy };
    const { bytes, chainAfter } = encodeGroup({ ...fields, seal: false, filled: false }, entries);
    bytes.copy(file, offset);
    [offset, number, chainBefore, state] = [offset + bytes.length, number + 1, chainAfter, next];
    base = entries.at(-1) ?? base;
  }
  const files = new MemoryFiles();
  files.put(segmentName(1), file);
  return files;
}

function openLog(files: MemoryFiles): { wal: MemoryWal; text: string; dropped: boolean } {
  const found = MemoryWal.open(files, { identity, segmentBytes });
  if (found.type === 'damage') throw new Error(`${found.file} at ${found.offset}: ${found.description}`);
  return { wal: found.wal, text: LogModel.of(found.loaded).text(), dropped: found.droppedTornGroup };
}

/** `count` random groups, none larger than a few pages. */
function randomGroups(prng: Prng, count: number): { groups: WriteGroup[]; model: LogModel } {
  const groups = [first];
  let model = LogModel.created(start, first);
  for (let i = 0; i < count; i++) {
    const group = randomGroup(prng, model, 3_000);
    groups.push(group);
    model = model.after(group);
  }
  return { groups, model };
}

describe('WAL pages', () => {
  it('are never shared between writes', () => {
    const tail = new WalTail(freshTail(identity, 1n, start, segmentBytes));
    const { groups } = randomGroups(new Prng(1, 'pages'), 200);
    const taken = new Set<string>();
    const shared: string[] = [];
    for (const step of groups.flatMap((group): WalStep[] => tail.plan(group))) {
      if (step.type === 'create') continue;
      for (
        let offset = step.offset - (step.offset % PAGE_BYTES);
        offset < step.offset + step.bytes.length;
        offset += PAGE_BYTES
      ) {
        const page = `${step.segment}:${offset}`;
        if (taken.has(page)) shared.push(page);
        taken.add(page);
      }
    }
    expect(shared).toEqual([]);
    expect(taken.size).toBeGreaterThan(200);
  });

  it(`lose no acknowledged write if replay is interrupted at any step, on ${seeds} seeds`, {
    tags: ['slow'],
  }, () => {
    for (let seed = 1; seed <= seeds; seed++) {
      const prng = new Prng(seed, 'cut start');
      const { groups, model } = randomGroups(prng, prng.between(0, 12));
      const { wal } = openLog(createLegacyLog(groups));
      const torn = randomGroup(prng, model, 3_000);
      wal.write(torn, () => undefined);
      wal.crash(prng);
      const allowed = [model, model.withVoteOf(torn), model.after(torn)].map((log) => log.text());
      const { files } = wal;
      for (let crashes = prng.between(1, 4); crashes > 0; crashes--) {
        crashDuringRepair(files, { identity, segmentBytes }, prng);
      }
      expect(allowed, `seed ${seed}`).toContain(openLog(files).text);
    }
  });
});

describe('a log of older versions, whose groups share pages', () => {
  it('opens completely, continues on the next page, and reopens unchanged', () => {
    for (let count = 1; count < 30; count++) {
      const { groups, model } = randomGroups(new Prng(count, 'old log'), count);
      const found = openLog(createLegacyLog(groups, 256 * 1024));
      expect(found).toMatchObject({ text: model.text(), dropped: false });
      const next = randomGroup(new Prng(count, 'next'), model, 3_000);
      found.wal.write(next, () => undefined);
      found.wal.completeSync();
      const again = found.wal.reopen();
      expect(again).toMatchObject({ type: 'opened', droppedTornGroup: false });
      if (again.type === 'opened') expect(LogModel.of(again.loaded).text()).toBe(model.after(next).text());
    }
  });

  it('continues in the next segment if its last page is partly used', () => {
    const groups = [first];
    for (let index = 2; index <= 13; index++) groups.push({ hardState: undefined, entries: [entry(index, 1, 10)] });
    // The header, one group of two sectors and twelve groups of one leave only the sector for the seal.
    const found = openLog(createLegacyLog(groups, 16 * SECTOR_BYTES));
    expect(found.wal.segment).toBe(2);
    found.wal.write({ hardState: undefined, entries: [entry(14, 1)] }, () => undefined);
    found.wal.completeSync();
    const again = found.wal.reopen();
    expect(again.type === 'opened' && again.loaded.entries.length).toBe(14);
  });
});
