/**
 * A relative data directory is empty when its member is started from another working directory. A member with a cluster
 * file would then replace itself, and leave outdated data behind for the next start from the usual directory.
 */
import { createHash } from 'node:crypto';
import { readFile, rm, writeFile } from 'node:fs/promises';
import { isAbsolute, join, resolve } from 'node:path';
import { lastingTempDir } from '../../platform/files.ts';
import { memberExists } from './inspect.ts';
import { dataPaths } from './paths.ts';

/**
 * Returns an error message if `dataDir` is empty, and meant another directory at the last start, which has data.
 * Otherwise it records its present meaning.
 */
export async function checkWorkingDirectory(
  dataDir: string,
  fileId: string,
  name: string,
): Promise<string | undefined> {
  if (isAbsolute(dataDir)) return undefined;
  const key = createHash('sha256').update(JSON.stringify([fileId, name, dataDir]));
  const record = join(lastingTempDir(), `leasehold-${key.digest('hex').slice(0, 32)}.data-dir`);
  const [current, last] = [resolve(dataDir), await readFile(record, 'utf8').catch(() => undefined)];
  if (last === current) return undefined;
  const hasData = (root: string): Promise<boolean> => memberExists(dataPaths(root)).catch(() => false);
  if (last !== undefined && !(await hasData(current)) && (await hasData(last))) {
    return `${dataDir} now means ${current}, which is empty, but the data is in ${last}; give an absolute path`;
  }
  // Other users can write to that folder, so no link there is followed. It may also be read-only.
  await rm(record, { force: true })
    .then(() => writeFile(record, current, { flag: 'wx' }))
    .catch(() => undefined);
  return undefined;
}
