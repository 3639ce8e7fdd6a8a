/** Chooses neighbouring version files to be written again as one: it bounds their size to twice their content, and their number. */
import type { VersionFile } from './catalog.ts';

/** Files in one merge, for which the image's next write waits. */
const groupMax = 8;

export interface MergeRules {
  /** The size at which a file is full. */
  readonly fileBytes: number;
  /** Files with lower numbers shall keep no swept version. */
  readonly cleanBelow: number;
  readonly mayTake: (file: VersionFile) => boolean;
}

/** The first group that is worth it; empty if there is none. A merge's result is never chosen alone, so merging ends. */
export function chooseMerge(files: readonly VersionFile[], rules: MergeRules): VersionFile[] {
  const smallBytes = rules.fileBytes / 4;
  // Padding alone is no reason in a short file, as each run has some.
  const isWasteful = ({ number, length, liveBytes, listCount }: VersionFile): boolean =>
    (listCount > 0 && number < rules.cleanBelow) || (length > 2 * liveBytes && (listCount > 0 || length > smallBytes));
  let group: VersionFile[] = [];
  let bytes = 0;
  const isWorth = (): boolean => group.length > 1 || group.some(isWasteful);
  for (const file of files) {
    const joins = rules.mayTake(file) && (file.liveBytes < smallBytes || isWasteful(file));
    if (!joins || group.length === groupMax || bytes + file.liveBytes > rules.fileBytes) {
      if (isWorth()) return group;
      [group, bytes] = [[], 0];
    }
    if (!joins) continue;
    group.push(file);
    bytes += file.liveBytes;
  }
  return isWorth() ? group : [];
}
