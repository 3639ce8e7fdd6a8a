/**
 * What a data directory stores for a member with a cluster file (docs/internals/enrollment.md). CLUSTER binds the
 * member to the file, and FOUNDING holds a newcomer's founding ID; both count as absent if they are damaged.
 * Invariants: S13 (one cluster per cluster file).
 */
import { writeFileSync } from 'node:fs';
import { readdir, rm } from 'node:fs/promises';
import { join } from 'node:path';
import type { MemberId } from '../../core/raft/entry.ts';
import { renamePath, syncDirectory, syncDirectoryBlocking } from '../../platform/files.ts';
import { pathExists, readIfExists, removeTree } from '../fs/durable.ts';
import { replaceFile } from '../fs/replace-file.ts';
import { formatChecksummed, formatId, parseChecksummed, parseCount, parseId } from './checksummed-text.ts';
import { type DataPaths, type MemberPaths, memberPaths } from './paths.ts';

/** The cluster file and the name with which a member has started. */
export interface Binding {
  readonly fileId: string;
  readonly epoch: number;
  readonly name: string;
  /** The most steps of rotations that the member has seen in the file. */
  readonly rotationSteps: number;
}

const format = 1;

export async function readBinding(paths: DataPaths): Promise<Binding | undefined> {
  const values = await readValues(memberPaths(paths.member).cluster, 'cluster');
  const [fileId, epoch, name] = [values.get('file'), parseCount(values.get('epoch')), values.get('name')];
  if (fileId === undefined || epoch === undefined || name === undefined) return undefined;
  return { fileId, epoch, name, rotationSteps: parseCount(values.get('rotations')) ?? 0 };
}

export function writeBinding(files: MemberPaths, { fileId, epoch, name, rotationSteps }: Binding): Promise<void> {
  const lines = Object.entries({ file: fileId, epoch: String(epoch), name, rotations: String(rotationSteps) });
  return replaceFile(files.cluster, formatChecksummed('cluster', format, lines));
}

export async function readFoundingId(paths: DataPaths): Promise<MemberId | undefined> {
  return parseId((await readValues(paths.founding, 'founding')).get('member'));
}

/** A torn write only loses the previous ID, which is being given up anyway. */
export function saveFoundingId(paths: DataPaths, id: MemberId): void {
  const text = formatChecksummed('founding', format, [['member', formatId(id)]]);
  writeFileSync(paths.founding, text, { mode: 0o600, flush: true });
  syncDirectoryBlocking(paths.root);
}

/** Must precede the member's first start. An ID that has run may never start with an empty log again (R13). */
export async function deleteFoundingId(paths: DataPaths): Promise<void> {
  if (!(await pathExists(paths.founding))) return;
  await rm(paths.founding);
  await syncDirectory(paths.root);
}

/**
 * Renames the member's directory, if there is one, and returns its new path. Of the directories from earlier calls, the
 * first and the last stay: the first may have the only copy of lost writes, and the others came from the cluster.
 */
export async function setMemberAside(paths: DataPaths, now: Date): Promise<string | undefined> {
  if (!(await pathExists(paths.member))) return undefined;
  const path = `${paths.member}.old-${now.toISOString().replace(/[-:.]/g, '')}`;
  const earlier = (await readdir(paths.root)).filter((name) => /^member\.old-\d{8}T\d{9}Z$/.test(name)).sort();
  await renamePath(paths.member, path);
  for (const name of earlier.slice(1, -1)) await removeTree(join(paths.root, name));
  await syncDirectory(paths.root);
  return path;
}

async function readValues(path: string, title: string): Promise<ReadonlyMap<string, string>> {
  const bytes = await readIfExists(path);
  const parsed = bytes && parseChecksummed(title, format, bytes);
  return new Map(parsed?.type === 'lines' ? parsed.lines : []);
}
