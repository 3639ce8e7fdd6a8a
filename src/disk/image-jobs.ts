/** The work on an image's tables that any thread can do. What goes in and comes out is plain data. */
import { type VersionPart, VersionPartLoader } from '../state/version-part.ts';
import { mergeTables, type TableRange } from './level-files/table-merge.ts';
import { firstDamage, type TableFiles } from './table-check.ts';

export interface Jobs {
  readonly check: { readonly input: TableFiles; readonly output: string | undefined };
  /** No output unless all records are good versions. */
  readonly read: { readonly input: TableRange; readonly output: VersionPart | undefined };
}

export const jobs: { readonly [K in keyof Jobs]: (input: Jobs[K]['input']) => Promise<Jobs[K]['output']> } = {
  check: firstDamage,
  read: async (range) => {
    const loader = new VersionPartLoader();
    return (await mergeTables(range, (record) => loader.add(record))) ? loader.finish() : undefined;
  },
};
