/**
 * A file that records that the cluster has been founded. It ends the right to found before the deadline, also if the
 * data directory is lost or not mounted. It lies beside the cluster file if possible, and otherwise in a temporary
 * folder that outlasts a reboot, because it is needed only until the deadline.
 * Invariants: S13 (one cluster per cluster file).
 */
import { readFileSync } from 'node:fs';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { lastingTempDir } from '../../platform/files.ts';
import type { MemberSection } from '../../transport/tls/member-file.ts';

const besideFile = (path: string): string => `${path}.founded`;
const inTempDir = ({ id, epoch }: MemberSection): string => join(lastingTempDir(), `leasehold-${id}-${epoch}.founded`);
const markerText = ({ id, epoch }: MemberSection): string =>
  `cluster file ${id} has founded its cluster in epoch ${epoch}\n`;

/** `path` is undefined if a variable has the contents of the cluster file. */
export function isMarkedFounded(path: string | undefined, section: MemberSection): boolean {
  return [...(path === undefined ? [] : [besideFile(path)]), inTempDir(section)].some((marker) => {
    try {
      return readFileSync(marker, 'utf8') === markerText(section);
    } catch {
      return false;
    }
  });
}

/** Resolves with false if no marker can be written, as on a read-only file system. */
export async function markFounded(path: string | undefined, section: MemberSection): Promise<boolean> {
  const write = (marker: string, flag: string): Promise<boolean> =>
    writeFile(marker, markerText(section), { flag, flush: true }).then(
      () => true,
      () => isMarkedFounded(path, section),
    );
  // Other users can write to the temporary folder, so no existing file or link there is followed.
  return (path !== undefined && (await write(besideFile(path), 'w'))) || (await write(inTempDir(section), 'wx'));
}
