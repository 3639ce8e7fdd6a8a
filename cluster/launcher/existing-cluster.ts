/**
 * Reads the number of members and their peer ports from the data of an earlier `npm start`, so that a restart can reuse
 * the data even on other ports.
 */
import { join } from 'node:path';
import { inspectDataDir } from '../../src/storage/datadir/inspect.ts';
import { dataPaths } from '../../src/storage/datadir/paths.ts';

/** A cluster that ran on this machine before. */
export interface ExistingCluster {
  readonly members: number;
  /** The peer ports of n1, n2 … from the MEMBERS file, or undefined if it does not provide them. */
  readonly peerPorts: readonly number[] | undefined;
}

const sizes = [1, 3, 5];

/** Returns undefined if no member has run there. Throws a `DataDirError` if a member's directory is unusable. */
export async function findExistingCluster(dataDir: string): Promise<ExistingCluster | undefined> {
  let last = 0;
  for (let i = 1; i <= Math.max(...sizes); i++) {
    const existing = await inspectDataDir(dataPaths(join(dataDir, `n${i}`)));
    if (existing === undefined) continue;
    last = i;
    const members = existing.membership?.members ?? [];
    const ports = members.map((_, index) => {
      const url = members.find(({ name }) => name === `n${index + 1}`)?.peerUrls[0];
      return url === undefined ? 0 : Number(new URL(url).port);
    });
    if (ports.length > 0 && !ports.includes(0)) return { members: ports.length, peerPorts: ports };
  }
  return last === 0 ? undefined : { members: sizes.find((size) => size >= last) ?? last, peerPorts: undefined };
}
