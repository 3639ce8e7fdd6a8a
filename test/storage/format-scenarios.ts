/**
 * Data format scenarios on a real disk. Each passes on correct code, and fails with the ID of an invariant under a
 * mutant from `test/mutants`.
 */
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { newestDataFormat } from '../../src/base/data-format.ts';
import type { BackendRecord } from '../../src/core/store/backend.ts';
import { sealRecord } from '../../src/core/store/records/records.ts';
import { DataDirError } from '../../src/storage/datadir/error.ts';
import { createMember } from '../../src/storage/datadir/member.ts';
import { type DataPaths, dataPaths } from '../../src/storage/datadir/paths.ts';
import { hashFiles } from './hash-files.ts';
import { readMetaRecord, writeInto } from './legacy-backend.ts';
import { boot, createOptions, entryAt, memberGeneration, run } from './test-member.ts';

/** The last index of both the WAL and the backend. */
const lastIndex = 40;

/** Returns the meta record with another format number and a valid checksum. */
export function withFormat(format: number, { value }: BackendRecord): BackendRecord {
  const bytes = Buffer.concat([Uint8Array.of(0), value]);
  bytes.writeUInt16BE(format, 1);
  return sealRecord({ bytes, keyLength: 1 });
}

/** S7: a backend from a newer release is not damage. Every start fails and leaves it unchanged. */
export async function newerBackendIsPreserved(): Promise<void> {
  await withMember(async (paths) => {
    const { backend } = memberGeneration(paths);
    await writeInto(backend, [withFormat(77, await readMetaRecord(backend))]);
    const before = await hashFiles(paths.member);
    for (let start = 1; start <= 2; start++) {
      const rejection = await boot(paths).then(
        async ({ storage }) => await storage.close(),
        (error: unknown) => error,
      );
      const changed = JSON.stringify(await hashFiles(paths.member)) !== JSON.stringify(before);
      if (changed) throw new Error(`S7: start ${start} changed the data of a later program`);
      if (!(rejection instanceof DataDirError && rejection.kind === 'format')) {
        throw new Error(`S7: start ${start} took a later format for something else: ${rejection}`);
      }
    }
  });
}

/** D5: if power fails while IDENTITY's format is being raised, the log must have no entry of the new format. */
export async function formatIsRaisedFirst(): Promise<void> {
  await withMember(async (paths) => {
    const { storage } = await boot(paths, {
      hook: (step) => {
        if (step === 'rename') throw new Error('power fails');
      },
    });
    const group = { hardState: undefined, entries: [entryAt(lastIndex + 1)] };
    await new Promise((resolve) => storage.writeLog(group, resolve, newestDataFormat));
    await storage.close();
    const after = await boot(paths);
    await after.storage.close();
    if (after.identity.dataFormat < newestDataFormat && after.entries.at(-1)?.index !== lastIndex) {
      throw new Error('D5: an entry was written in a format that IDENTITY does not name yet');
    }
  });
}

async function withMember(scenario: (paths: DataPaths) => Promise<void>): Promise<void> {
  const root = await mkdtemp(join(tmpdir(), 'leasehold-script-'));
  try {
    const paths = dataPaths(root);
    await createMember(paths, createOptions);
    await run(paths, { upTo: lastIndex, backendEvery: 10 });
    await scenario(paths);
  } finally {
    await rm(root, { recursive: true, force: true });
  }
}
