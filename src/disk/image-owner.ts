/**
 * The file OWNER beside an image: its cluster, member and generation. It keeps a foreign image at the same index from being taken for ours
 * (S6). Owns the file and its format.
 */
import { join } from 'node:path';
import { unknownFormatText } from '../base/data-format.ts';
import type { WalIdentity } from '../store/wal-format.ts';
import { DataDirError } from './data-dir-error.ts';
import { type ReadFile, readIfThere } from './durable.ts';
import { replaceFile } from './replace-file.ts';
import { idText, openSealed, seal } from './sealed-text.ts';

const OWNER_FORMAT = 1;

/** Writes the file; resolves when it would survive power loss. */
export async function writeOwner(image: string, identity: WalIdentity): Promise<void> {
  await replaceFile(ownerPath(image), ownerText(identity));
}

/** Why the image does not belong to `identity`; undefined if it does. */
export async function whyNotOurs(image: string, identity: WalIdentity, read?: ReadFile): Promise<string | undefined> {
  const owner = await readIfThere(ownerPath(image), read);
  if (owner === undefined) return 'its file OWNER is missing';
  if (owner.toString('latin1') === ownerText(identity)) return undefined;
  const opened = openSealed('image-owner', OWNER_FORMAT, owner);
  if (opened.type === 'damaged') return `its file OWNER cannot be believed: ${opened.why}`;
  return `it belongs to somebody else: ${opened.lines.map(([name, value]) => `${name} ${value}`).join(', ')}`;
}

/** Throws if a later release wrote the file. Ignores a missing, damaged or unreadable one. */
export async function refuseUnknownOwner(image: string): Promise<void> {
  const path = ownerPath(image);
  const owner = await readIfThere(path).catch(() => undefined);
  const opened = owner === undefined ? undefined : openSealed('image-owner', OWNER_FORMAT, owner);
  if (opened?.type !== 'format') return;
  const text = unknownFormatText('image owner format', opened.format, OWNER_FORMAT);
  throw new DataDirError('format', path, text);
}

function ownerPath(image: string): string {
  return join(image, 'OWNER');
}

function ownerText(identity: WalIdentity): string {
  return seal('image-owner', OWNER_FORMAT, [
    ['cluster', idText(identity.clusterId)],
    ['member', idText(identity.memberId)],
    ['generation', String(identity.generation)],
  ]);
}
