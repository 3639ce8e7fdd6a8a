/**
 * The state of a leasehold member that is stopped, from its data directory, or of a member that wrote a snapshot file (formats.md). Changes
 * neither: a start repairs logs and images, so it is done on a copy.
 */
import { cp } from 'node:fs/promises';
import { basename, join } from 'node:path';
import { readSnapshotHead, snapshotBlockBytes, snapshotBodyBytes, snapshotHashBytes } from '../base/snapshot-head.ts';
import { bootMember } from '../disk/boot.ts';
import { type DataPaths, dataPaths, memberPaths } from '../disk/data-paths.ts';
import { isThere, makeDirectory, removeTree } from '../disk/durable.ts';
import { presentHolder } from '../disk/lock-holder.ts';
import { isHashed, type OpenFile } from '../disk/open-file.ts';
import { holdsMore } from '../ops/memory.ts';
import { removePath } from '../platform/files.ts';
import { refuseTooLarge } from '../server/image-weight.ts';
import { versionQuotaBytes } from '../state/growth.ts';
import { ImageDamage } from '../state/image-verifier.ts';
import type { Machine } from '../state/machine.ts';
import { MachineLoader } from '../state/machine-loader.ts';
import { RestoreMistake } from './mistake.ts';

/** Bytes before each record: the lengths of its key and value. */
const frameBytes = 8;

/** The state and where it ends. */
export interface MemberState {
  readonly machine: Machine;
  readonly index: number;
  readonly term: number;
  /** Lines for the operator. */
  readonly notes: readonly string[];
}

/** Reads the member in `source`. `scratch`: room for a copy, removed afterwards. */
export async function readMember(source: DataPaths, scratch: string): Promise<MemberState> {
  const holder = await presentHolder(source);
  if (holder !== undefined) throw new RestoreMistake(`${source.root} is in use by ${holder}; stop that member first`);
  const copy = dataPaths(scratch);
  const notes: string[] = [];
  await removePath(scratch);
  await makeDirectory(scratch);
  const { disowned } = memberPaths(source.member);
  if (await isThere(disowned))
    notes.push(`${disowned}: others have refused this member, so its directory may lack acknowledged writes`);
  const filter = (path: string): boolean => basename(path) !== basename(disowned);
  await cp(source.member, copy.member, { recursive: true, filter });
  const notice = (line: string): void => {
    notes.push(line.replaceAll(join(scratch, '/'), join(source.root, '/')));
  };
  const { machine, entries, needsSnapshot, disks } = await bootMember(copy, { notice, weigh: refuseTooLarge });
  await disks.close();
  if (needsSnapshot) {
    const why = 'the image of this member is lost, and its log no longer begins at 1';
    throw new RestoreMistake(`${source.root}: ${why}; restore from another member or a snapshot`);
  }
  // To the end of the log, as this member may not have heard yet that the last entries are committed.
  for (const entry of entries) if (entry.index > machine.appliedIndex) machine.apply(entry);
  await removeTree(scratch);
  return { machine, index: machine.appliedIndex, term: machine.appliedTerm, notes };
}

/** Reads a snapshot file of leasehold. */
export function readSnapshotFile(file: OpenFile, pace: (bytes: number) => void): MemberState {
  const refuse = (why: string): RestoreMistake => new RestoreMistake(`${file.path}: ${why}; use another snapshot`);
  const head = readSnapshotHead(file.read(0, Math.min(snapshotBlockBytes, file.length)).toString('latin1'));
  if (typeof head === 'string') throw refuse(head);
  const length = snapshotBodyBytes(head.bytes) + snapshotHashBytes;
  if (file.length !== length) throw refuse(`it has ${file.length} bytes, and must have ${length}`);
  if (!holdsMore(head.bytes + head.records * versionQuotaBytes))
    throw new RestoreMistake(`${file.path}: it needs more memory than is left; end other programs first`);
  if (!isHashed(file, pace)) throw refuse('its SHA-256 does not fit: it is damaged');
  const loader = new MachineLoader();
  for (let at = snapshotBlockBytes, end = at + head.bytes; at < end; ) {
    const frame = file.read(at, frameBytes);
    const [keyBytes, valueBytes] = [frame.readUInt32BE(0), frame.readUInt32BE(4)];
    at += frameBytes + keyBytes + valueBytes;
    if (at > end) throw refuse('a record reaches beyond its end');
    // A copy: the loader compares the key with the next one.
    const record = Buffer.from(file.read(at - keyBytes - valueBytes, keyBytes + valueBytes));
    const damage = loader.add({ key: record.subarray(0, keyBytes), value: record.subarray(keyBytes) });
    if (damage !== undefined) throw refuse(damage.what);
    pace(at);
  }
  const machine = loader.finish();
  if (machine instanceof ImageDamage) throw refuse(machine.what);
  return { machine, index: head.index, term: head.term, notes: [] };
}
