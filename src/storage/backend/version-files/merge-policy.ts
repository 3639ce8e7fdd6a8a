/**
 * Chooses adjacent version files to merge. This bounds the number of files, and their size to twice their live data.
 *
 * A swept version takes up space until a merge rewrites its file.
 * `sweptListCount > 0` means that a file contains swept versions.
 */
import type { VersionFile } from './catalog.ts';

/** Limits the files in one merge, because the next backend write waits for it. */
const groupMax = 8;

export interface MergeRules {
  /** The size at which a file is full. */
  readonly fileBytes: number;
  /** Set by defragmentation: files with lower numbers are rewritten if they contain any swept version. */
  readonly reclaimBelow: number;
  readonly isEligible: (file: VersionFile) => boolean;
}

/**
 * Returns the first group worth merging, or an empty array. The output of a merge is never chosen on its own, so
 * merging terminates.
 */
export function chooseMerge(files: readonly VersionFile[], rules: MergeRules): VersionFile[] {
  const smallBytes = rules.fileBytes / 4;
  // Every write is padded to a whole page, so padding alone does not make a small file wasteful.
  const isWasteful = ({ number, length, liveBytes, sweptListCount }: VersionFile): boolean =>
    (sweptListCount > 0 && number < rules.reclaimBelow) ||
    (length > 2 * liveBytes && (sweptListCount > 0 || length > smallBytes));
  let group: VersionFile[] = [];
  let bytes = 0;
  const isWorthMerging = (): boolean => group.length > 1 || group.some(isWasteful);
  for (const file of files) {
    const isCandidate = rules.isEligible(file) && (file.liveBytes < smallBytes || isWasteful(file));
    if (!isCandidate || group.length === groupMax || bytes + file.liveBytes > rules.fileBytes) {
      if (isWorthMerging()) return group;
      [group, bytes] = [[], 0];
    }
    if (!isCandidate) continue;
    group.push(file);
    bytes += file.liveBytes;
  }
  return isWorthMerging() ? group : [];
}
