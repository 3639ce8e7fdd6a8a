/** Damage to version files, and the empty file DAMAGED, which tells later starts to check every checksum of the image. */
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { isThere } from '../durable.ts';

/** A version file, or their catalog, is missing or not as it was written. The message names it. */
export class VersionFileDamage extends Error {
  override readonly name = 'VersionFileDamage';
}

export const checksumMisfit = 'does not match its checksum';

/** Never rejects: if the disk takes no mark, the next reader finds the damage again. */
export function markDamaged(image: string): Promise<void> {
  return writeFile(markPath(image), '', { mode: 0o600 }).catch(() => undefined);
}

export function isMarkedDamaged(image: string): Promise<boolean> {
  return isThere(markPath(image));
}

/** For a member that nobody can send an image, and whose start has found the mark. `why`: what else it has found. */
export function remedyOfMark(image: string, why: string): string {
  const remedy = `. ${markPath(image)} made this start check every checksum: it may start once that file is removed`;
  return why.includes(checksumMisfit) ? remedy : '';
}

function markPath(image: string): string {
  return join(image, 'DAMAGED');
}
