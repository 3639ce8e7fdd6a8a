/** The work on an image's files that any thread can do. What goes in and comes out is plain data. */

import { type VersionPart, VersionPartLoader } from '../state/version-part.ts';
import type { ImagePiece } from '../store/image.ts';
import { mergeTables, type TableRange } from './level-files/table-merge.ts';
import { firstDamage, type TableFiles } from './table-check.ts';
import { inSlices } from './time-slice.ts';
import { type ListedFiles, passVersions } from './version-files/read.ts';

export interface Jobs {
  readonly check: { readonly input: TableFiles; readonly output: string | undefined };
  /** No output unless all records are good versions. */
  readonly read: { readonly input: TableRange | ListedFiles; readonly output: VersionPart | undefined };
}

export const jobs: { readonly [K in keyof Jobs]: (input: Jobs[K]['input']) => Promise<Jobs[K]['output']> } = {
  check: firstDamage,
  read: async (part) => {
    const loader = new VersionPartLoader();
    const add = (piece: ImagePiece): boolean => loader.add(piece);
    if (!(await ('tables' in part ? mergeTables(part, add) : passVersions(part, add, true)))) return undefined;
    // Other threads get their next job from the main one, between its slices.
    return inSlices(loader.finishing());
  },
};
