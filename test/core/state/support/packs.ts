/** Builds backend records and version packs for tests. */
import { BufferView } from '../../../../src/base/binary/buffer-view.ts';
import { StateMachine } from '../../../../src/core/state/state-machine.ts';
import type { BackendRecord, RecordOrPack } from '../../../../src/core/store/backend.ts';
import type { RecordPack } from '../../../../src/core/store/records/record-pack.ts';
import { readPack } from '../../../../src/core/store/records/version-pack.ts';
import { VERSION_FAMILY } from '../../../../src/core/store/records/version-record.ts';
import { MachineDriver, put } from './commands.ts';
import { FakeBackend } from './fake-backend.ts';

/** Creates one key for each value size. */
export function recordsWithValues(sizes: readonly number[]): {
  meta: BackendRecord;
  versions: BackendRecord[];
  digest: string;
} {
  const driver = new MachineDriver(new StateMachine());
  driver.entry(...sizes.map((size, n) => put(`k${n}`, String(n % 10).repeat(size))));
  const versions = [...(driver.machine.takeBackendBatch()?.ops ?? [])] as BackendRecord[];
  return { meta: versions.pop() as BackendRecord, versions, digest: driver.machine.digest() };
}

/** Returns all records of a state that has never been flushed. */
export function takeRecords(machine: StateMachine): BackendRecord[] {
  const [backend, batch] = [new FakeBackend(), machine.takeBackendBatch()];
  if (batch !== undefined) backend.write(batch);
  return backend.records();
}

/** Like `takeRecords`, with the versions in packs of 100. */
export function takePackedRecords(machine: StateMachine): RecordOrPack[] {
  const records = takeRecords(machine);
  const of = (side: number): BackendRecord[] =>
    records.filter(({ key }) => Math.sign(key[0]! - VERSION_FAMILY) === side);
  return [...of(-1), ...parsePacks(encodePack(of(0)), 100), ...of(1)];
}

/** An independent implementation of the pack layout. */
export function encodePack(versions: readonly BackendRecord[]): Buffer {
  return Buffer.concat(
    versions.flatMap(({ key, value }) => {
      const size = Buffer.alloc(4);
      size.writeUInt32BE(key.length + value.length);
      return [size, key, value.subarray(0, -4)];
    }),
  );
}

/** Parses packs up to the first bytes that are not a version. */
export function parsePacks(bytes: Buffer, countMax?: number): RecordPack[] {
  const buffer = new BufferView(bytes);
  const packs: RecordPack[] = [];
  const packAt = (at: number) => readPack(buffer, at, bytes.length, undefined, countMax);
  for (let pack = packAt(0); pack; pack = packAt(pack.end)) packs.push(pack);
  return packs;
}

export function recordText({ key, value }: BackendRecord): string {
  return Buffer.concat([key, value]).toString('latin1');
}
