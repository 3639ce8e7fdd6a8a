/**
 * Reads the state from a stopped member's data directory, or from a snapshot file of data format 1
 * (docs/internals/formats.md). The source is never modified: loading a member may repair its WAL and backend, so a copy
 * is loaded.
 */

import { cp } from 'node:fs/promises';
import { basename, join } from 'node:path';
import { defineLayout } from '../../base/binary/layout.ts';
import {
  parseSnapshotHeader,
  snapshotBlockBytes,
  snapshotBodyBytes,
  snapshotHashBytes,
} from '../../base/snapshot-header.ts';
import { StateLoader } from '../../core/state/state-loader.ts';
import type { StateMachine } from '../../core/state/state-machine.ts';
import { versionQuotaBytes } from '../../core/store/quota.ts';
import { BackendCorruption } from '../../core/store/records/verifier.ts';
import { removePath } from '../../platform/files.ts';
import { bootMember } from '../../storage/boot.ts';
import { findLockHolder } from '../../storage/datadir/lock-holder.ts';
import { type DataPaths, dataPaths, memberPaths } from '../../storage/datadir/paths.ts';
import { makeDirectory, pathExists, removeTree } from '../../storage/fs/durable.ts';
import { type OpenFile, verifyHash } from '../../storage/snapshot/open-file.ts';
import { checkFitsInMemory } from '../bootstrap/memory-estimate.ts';
import { fitsInMemory } from '../process/memory.ts';
import { RestoreError } from './error.ts';

/** Bytes before each record: the lengths of its key and value. */
const frameLayout = defineLayout({ keyBytes: 4, valueBytes: 4 });

export interface MemberState {
  readonly machine: StateMachine;
  readonly index: number;
  readonly term: number;
  /** Messages for the operator. */
  readonly notes: readonly string[];
}

/** Reads the member in `source`, using the directory `scratch` for a temporary copy. */
export async function readMember(source: DataPaths, scratch: string): Promise<MemberState> {
  const holder = await findLockHolder(source);
  if (holder !== undefined) throw new RestoreError(`${source.root} is in use by ${holder}; stop that member first`);
  const copy = dataPaths(scratch);
  const notes: string[] = [];
  await removePath(scratch);
  await makeDirectory(scratch);
  // The DISOWNED file keeps a removed or stale member from starting, so it is left out of the copy.
  const { disowned } = memberPaths(source.member);
  if (await pathExists(disowned)) {
    notes.push(
      `${disowned}: peers have rejected this member, or its history has diverged, so its directory may lack acknowledged writes`,
    );
  }
  const filter = (path: string): boolean => basename(path) !== basename(disowned);
  await cp(source.member, copy.member, { recursive: true, filter });
  const notice = (line: string): void => {
    notes.push(line.replaceAll(join(scratch, '/'), join(source.root, '/')));
  };
  const { machine, entries, needsSnapshot, storage } = await bootMember(copy, {
    notice,
    checkMemory: checkFitsInMemory,
  });
  await storage.close();
  if (needsSnapshot) {
    const reason = 'the backend of this member is lost, and its log no longer begins at 1';
    throw new RestoreError(`${source.root}: ${reason}; restore from another member or a snapshot`);
  }
  // Apply the whole log, because this member may not have learned that the last entries were committed.
  for (const entry of entries) if (entry.index > machine.appliedIndex) machine.apply(entry);
  await removeTree(scratch);
  return { machine, index: machine.appliedIndex, term: machine.appliedTerm, notes };
}

/** Reads a snapshot file of data format 1. */
export function readSnapshotFile(file: OpenFile, onProgress: (bytes: number) => void): MemberState {
  const invalid = (reason: string): RestoreError => new RestoreError(`${file.path}: ${reason}; use another snapshot`);
  const header = parseSnapshotHeader(file.read(0, Math.min(snapshotBlockBytes, file.length)).toString('latin1'));
  if (typeof header === 'string') throw invalid(header);
  const length = snapshotBodyBytes(header.bytes) + snapshotHashBytes;
  if (file.length !== length) throw invalid(`it has ${file.length} bytes, and must have ${length}`);
  if (!fitsInMemory(header.bytes + header.records * versionQuotaBytes)) {
    throw new RestoreError(`${file.path}: not enough memory to load it; stop other programs first`);
  }
  if (!verifyHash(file, onProgress)) throw invalid('its SHA-256 does not match: it is damaged');
  const loader = new StateLoader();
  for (let offset = snapshotBlockBytes, end = offset + header.bytes; offset < end;) {
    const frame = file.read(offset, frameLayout.size);
    const keyBytes = frame.readUInt32BE(frameLayout.keyBytes);
    const valueBytes = frame.readUInt32BE(frameLayout.valueBytes);
    offset += frameLayout.size + keyBytes + valueBytes;
    if (offset > end) throw invalid('a record reaches beyond its end');
    // Copy the record, because the loader compares its key with the next record's key.
    const record = Buffer.from(file.read(offset - keyBytes - valueBytes, keyBytes + valueBytes));
    const damage = loader.add({ key: record.subarray(0, keyBytes), value: record.subarray(keyBytes) });
    if (damage !== undefined) throw invalid(damage.message);
    onProgress(offset);
  }
  const machine = loader.finish();
  if (machine instanceof BackendCorruption) throw invalid(machine.message);
  return { machine, index: header.index, term: header.term, notes: [] };
}
