/**
 * The OWNER file of a backend records its cluster, member and generation, so that a foreign backend at the same index
 * is detected. `image` is the backend's name in stored data.
 * Invariants: S6 (wrong data directories are rejected).
 */
import { join } from 'node:path';
import { unknownFormatMessage } from '../../base/data-format.ts';
import { formatChecksummed, formatId, parseChecksummed } from '../datadir/checksummed-text.ts';
import { DataDirError } from '../datadir/error.ts';
import type { WalIdentity } from '../format/wal-segment.ts';
import { type ReadFile, readIfExists } from '../fs/durable.ts';
import { replaceFile } from '../fs/replace-file.ts';

const OWNER_FORMAT = 1;

/** Resolves when the file would survive power loss. */
export async function writeOwner(directory: string, identity: WalIdentity): Promise<void> {
  await replaceFile(ownerPath(directory), formatOwner(identity));
}

/** Explains why the backend does not belong to `identity`, or returns undefined if it does. */
export async function findOwnerMismatch(
  directory: string,
  identity: WalIdentity,
  read?: ReadFile,
): Promise<string | undefined> {
  const owner = await readIfExists(ownerPath(directory), read);
  if (owner === undefined) return 'its file OWNER is missing';
  if (owner.toString('latin1') === formatOwner(identity)) return undefined;
  const parsed = parseChecksummed('image-owner', OWNER_FORMAT, owner);
  if (parsed.type === 'damaged') return `its OWNER file is corrupt: ${parsed.reason}`;
  return `it has a different owner: ${parsed.lines.map(([name, value]) => `${name} ${value}`).join(', ')}`;
}

/** Throws if a later release wrote the file. Ignores a missing, damaged or unreadable one. */
export async function checkOwnerFormat(directory: string): Promise<void> {
  const path = ownerPath(directory);
  const owner = await readIfExists(path).catch(() => undefined);
  const parsed = owner === undefined ? undefined : parseChecksummed('image-owner', OWNER_FORMAT, owner);
  if (parsed?.type !== 'format') return;
  const text = unknownFormatMessage('backend owner format', parsed.format, OWNER_FORMAT);
  throw new DataDirError('format', path, text);
}

function ownerPath(directory: string): string {
  return join(directory, 'OWNER');
}

function formatOwner(identity: WalIdentity): string {
  return formatChecksummed('image-owner', OWNER_FORMAT, [
    ['cluster', formatId(identity.clusterId)],
    ['member', formatId(identity.memberId)],
    ['generation', String(identity.generation)],
  ]);
}
