/**
 * A file beside a member's cluster file, which records that the cluster has been founded. It ends the right to found
 * before the deadline, also if the data directory is lost or not mounted.
 * Invariants: S13 (one cluster per cluster file).
 */
import { readFileSync } from 'node:fs';
import { writeFile } from 'node:fs/promises';
import type { MemberSection } from '../../transport/tls/member-file.ts';

const markerPath = (path: string): string => `${path}.founded`;
const markerText = ({ id, epoch }: MemberSection): string =>
  `cluster file ${id} has founded its cluster in epoch ${epoch}\n`;

export function isMarkedFounded(path: string, section: MemberSection): boolean {
  try {
    return readFileSync(markerPath(path), 'utf8') === markerText(section);
  } catch {
    return false;
  }
}

/** Resolves with false if the marker cannot be written, as on a read-only mount. */
export function markFounded(path: string, section: MemberSection): Promise<boolean> {
  return writeFile(markerPath(path), markerText(section), { flush: true }).then(
    () => true,
    () => false,
  );
}
