/** A state machine, a backend with small version files, and a model of the records that the backend must hold. */

import { readdirSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { onTestFinished } from 'vitest';
import type { Prng } from '../../../../src/base/prng.ts';
import { StateMachine } from '../../../../src/core/state/state-machine.ts';
import type { BackendRecord, RecordOrPack } from '../../../../src/core/store/backend.ts';
import { unpackRecords } from '../../../../src/core/store/records/version-pack.ts';
import { Scheduler } from '../../../../src/platform/scheduler.ts';
import { DiskBackend } from '../../../../src/storage/backend/backend.ts';
import { LevelStore } from '../../../../src/storage/backend/leveldb/store.ts';
import { createBackend, readBackend } from '../../../../src/storage/backend/open.ts';
import { del, MachineDriver, put, txn } from '../../../core/state/support/commands.ts';
import { scratchDirectory } from '../../scratch.ts';
import { entryAt } from '../../test-member.ts';

export const fileBytes = 32 * 1024;
const owner = { clusterId: 1n, memberId: 2n, generation: 1 };
const hex = (bytes: Uint8Array): string => Buffer.from(bytes).toString('hex');

export class BackendFixture {
  readonly machine = new StateMachine();
  readonly driver = new MachineDriver(this.machine);
  backend: DiskBackend;
  readonly #records = new Map<string, string>();

  private constructor(level: LevelStore, bytes: number) {
    this.backend = new DiskBackend(level, bytes);
    this.machine.apply(entryAt(1));
    onTestFinished(() => this.backend.close());
  }

  /** `bytes` is the size of a version file until `reopen`. */
  static async create(bytes = fileBytes): Promise<BackendFixture> {
    return new BackendFixture(
      (await createBackend(join(await scratchDirectory(), 'backend'), owner, new Scheduler())).level,
      bytes,
    );
  }

  /** The expected records, in the format of `dumpRecords`. */
  get expected(): string[] {
    return Array.from(this.#records, (record) => record.join(' ')).sort();
  }

  get paths(): string[] {
    const { directory } = this.backend;
    return readdirSync(directory).flatMap((name) => (name.endsWith('.versions') ? join(directory, name) : []));
  }

  get bytesInFiles(): number {
    return this.paths.reduce((sum, path) => sum + statSync(path).size, 0);
  }

  /** Puts of 1,000 bytes to every `step`th key. */
  fill(keys: number, text: string, step = 1): void {
    for (let n = 0; n < keys; n += step) this.driver.do(put(`k${n}`, text.repeat(1_000)));
  }

  /** Applies random puts, deletions and transactions, and sometimes part of a compaction. */
  change(prng: Prng): void {
    const key = (): string => `k${prng.below(prng.pick([5, 300]))}`;
    const value = (): string => String.fromCharCode(prng.pick([0, 97, 255])).repeat(prng.pick([0, 30, 700, 3_000]));
    for (let left = prng.pick([1, 5, 60]); left > 0; left--) {
      const [a, b] = [key(), `t${key()}`];
      const both = txn([], [put(a, value()), put(b, value())]);
      this.driver.do(prng.pick([put(a, value()), put(a, value()), both, del(a, `${a}3`)]));
    }
    if (prng.chance(0.3)) this.compact(prng.pick([1, 100]));
  }

  compact(sweepsMax = 1_000): void {
    this.driver.do({ type: 'compact', revision: this.machine.revision });
    for (let left = sweepsMax; left > 0; left--) {
      const to = this.machine.compaction.next(20, 2 ** 20);
      if (to !== undefined) this.driver.do({ type: 'sweep', ...to });
    }
  }

  /** With `isInFiles` false, the versions go to LevelDB, as in a restore. */
  async write({ isInFiles = true } = {}): Promise<void> {
    const batch = this.machine.takeBackendBatch();
    if (batch === undefined) throw new Error('nothing has changed');
    const { backend } = this;
    if (isInFiles) await promisify(backend.write).call(backend, batch);
    else await backend.level.commit(batch.ops);
    for (const { key, value } of batch.ops) {
      if (value === undefined) this.#records.delete(hex(key));
      else this.#records.set(hex(key), hex(value));
    }
  }

  /** Reopens the backend, and returns the result of `loadDigest`. */
  async reopen(): Promise<string> {
    const { directory } = this.backend;
    await this.backend.close();
    const found = await loadDigest(directory);
    this.backend = new DiskBackend(await LevelStore.open(directory, new Scheduler()), fileBytes);
    return found;
  }
}

/** Loads the backend as startup does. Returns its digest, or the reason why it is lost. */
export async function loadDigest(directory: string): Promise<string> {
  const found = await readBackend(directory, owner, new Scheduler());
  if (found.type === 'lost') return found.reason;
  await found.backend.close();
  return found.machine.digest();
}

/** Collects all records before formatting any, to check that readers may retain them. */
export async function dumpRecords(chunks: AsyncIterable<readonly RecordOrPack[]>): Promise<string[]> {
  const records: BackendRecord[] = [];
  for await (const chunk of chunks) records.push(...unpackRecords(chunk));
  return records.map(({ key, value }) => `${hex(key)} ${hex(value)}`);
}
