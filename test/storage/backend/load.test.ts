/**
 * Loading a large backend from its files gives the original state, and detects damage.
 * @module-tag slow
 */
import { readdir, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, test, vi } from 'vitest';
import { Prng } from '../../../src/base/prng.ts';
import { StateMachine } from '../../../src/core/state/state-machine.ts';
import type { BackendOp } from '../../../src/core/store/backend.ts';
import { Scheduler } from '../../../src/platform/scheduler.ts';
import { DiskBackend } from '../../../src/storage/backend/backend.ts';
import { createBackend, readBackend } from '../../../src/storage/backend/open.ts';
import { del, MachineDriver, put } from '../../core/state/support/commands.ts';
import { scratchDirectory } from '../scratch.ts';

const owner = { clusterId: 1n, memberId: 2n, generation: 1 };

/** Writes a state that spans many tables, with leases, a member, deletions and oversized versions. */
async function writeLargeBackend(
  transform = (op: BackendOp): BackendOp => op,
  roundsInTables = 10,
): Promise<{ directory: string; driver: MachineDriver }> {
  const directory = join(await scratchDirectory(), 'backend');
  const backend = await createBackend(directory, owner, new Scheduler());
  const prng = new Prng(1n, 'load');
  const driver = new MachineDriver(new StateMachine());
  driver.entry({ type: 'grant', id: 5n, ttlMs: 1_000 }, { type: 'publish', member: 2n, name: 'n', clientUrls: [] });
  for (let round = 0; round < 10; round++) {
    for (let i = 0; i < 1_000; i++) {
      const key = `k${prng.below(5_000)}${i === 300 ? 'K'.repeat(300_000) : ''}`;
      const value = Buffer.alloc(i === 600 ? 200_000 : prng.pick([0, 100, 8_000]), prng.below(256));
      driver.do(prng.chance(0.1) ? del(key) : { ...put(key, '', { lease: prng.pick([0n, 5n]) }), value });
    }
    const ops = Array.from(driver.machine.takeBackendBatch()?.ops ?? [], transform);
    if (round < roundsInTables) await backend.level.commit(ops);
    else await new Promise((done) => backend.write({ ops, appliedIndex: driver.machine.appliedIndex }, done));
    if (round === 7) await backend.compact();
  }
  await backend.close();
  return { directory, driver };
}

/** Returns the state, or the reason why it is lost. */
async function read(directory: string): Promise<StateMachine | string> {
  const found = await readBackend(directory, owner, new Scheduler());
  if (found.type === 'lost') return found.reason;
  await found.backend.close();
  return found.machine;
}

/** Summarizes the state before and after a full compaction, which relocates the remaining versions. */
function summarize(machine: StateMachine | string): unknown {
  if (typeof machine === 'string') return machine;
  const values = (): string =>
    [...machine.liveVersions()]
      .map(({ key, valueBytes }) => `${key.slice(0, 9)} ${valueBytes.length} ${valueBytes.at(-1)}`)
      .join();
  const before = [machine.digest(), machine.sizeBytes, machine.lessor.keysOf(5n).length, values()];
  const driver = new MachineDriver(machine);
  driver.do({ type: 'compact', revision: machine.revision });
  const next = () => machine.compaction.next(500, 2 ** 20);
  for (let to = next(); to !== undefined; to = next()) driver.do({ type: 'sweep', ...to });
  return [before, machine.digest(), values()];
}

test.each([
  ['the tables', 10],
  ['tables and version files', 3],
])('loads the original state from %s', async (_, rounds) => {
  const { directory, driver } = await writeLargeBackend(undefined, rounds);
  const expected = summarize(driver.machine);
  const scan = vi.spyOn(DiskBackend.prototype, 'scan');
  expect(summarize(await read(directory))).toEqual(expected);
  expect(scan).not.toHaveBeenCalled();
  scan.mockRestore();
});

test('detects a flipped bit in any table', async () => {
  const { directory } = await writeLargeBackend();
  const names = (await readdir(directory)).filter((name) => name.endsWith('.ldb')).sort();
  expect(names.length).toBeGreaterThan(8);
  for (const name of [names[0], names[5], names.at(-1)] as string[]) {
    const table = await readFile(join(directory, name));
    await writeFile(join(directory, name), Buffer.from(table).fill((table[99] as number) ^ 1, 99, 100));
    expect(await read(directory)).toContain(`${name}: the checksum`);
    await writeFile(join(directory, name), table);
  }
});

test('checks the tables of a backend whose versions are all in files', async () => {
  const { directory } = await writeLargeBackend(undefined, 0);
  const name = (await readdir(directory)).find((each) => each.endsWith('.ldb')) as string;
  const table = await readFile(join(directory, name));
  await writeFile(join(directory, name), table.fill((table[9] as number) ^ 1, 9, 10));
  expect(await read(directory)).toContain(`${name}: the checksum`);
});

test.each([
  [
    'is wrong',
    (value: Uint8Array) => Buffer.from(value).fill((value[9] as number) ^ 1, 9, 10),
    'checksum does not fit',
  ],
  ['is missing', () => undefined, 'digest of the records'],
])('detects a record that %s in a valid table, near the start and further on', async (_, corrupt, damage) => {
  for (const index of [10, 5_000]) {
    let count = 0;
    const { directory } = await writeLargeBackend((op) =>
      op.key[0] === 2 && ++count === index ? { key: op.key, value: corrupt(op.value as Uint8Array) } : op,
    );
    expect(await read(directory)).toContain(damage);
  }
});
