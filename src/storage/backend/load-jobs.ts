/** The jobs into which loading a backend is split. Inputs and outputs are plain data, so any thread can run them. */

import type { RecordOrPack } from '../../core/store/backend.ts';
import { type VersionPart, VersionPartLoader } from '../../core/store/load/version-part.ts';
import type { Scheduler } from '../../platform/scheduler.ts';
import { findTableDamage, type TableFiles } from './leveldb/table-check.ts';
import { mergeTables, type TableRange } from './leveldb/table-merge.ts';
import { type VersionFileSet, visitVersions } from './version-files/read.ts';

export interface Jobs {
  /** Verifies the checksums of LevelDB tables. The output describes the first damage. */
  readonly check: { readonly input: TableFiles; readonly output: string | undefined };
  /** Loads a range of key versions into memory. The output is undefined unless every record is a valid key version. */
  readonly read: { readonly input: TableRange | VersionFileSet; readonly output: VersionPart | undefined };
}

export const jobs: {
  readonly [K in keyof Jobs]: (input: Jobs[K]['input'], scheduler: Scheduler) => Promise<Jobs[K]['output']>;
} = {
  check: findTableDamage,
  read: async (source, scheduler) => {
    const loader = new VersionPartLoader();
    const add = (item: RecordOrPack): boolean => loader.add(item);
    const scan =
      'tables' in source
        ? mergeTables(source, add, scheduler)
        : visitVersions(source, add, scheduler, { verifiesDigest: true });
    if (!(await scan)) return undefined;
    // Yield regularly, so that the main thread can give the workers their next jobs.
    return scheduler.runSteps('background', loader.finishInSteps());
  },
};
