/**
 * `--force-new-cluster`: the member leaves its lost cluster before it opens a port to others. Owns the rule that the flag counts once, and
 * the words for the operator.
 */
import { dataPaths } from '../disk/data-paths.ts';
import { lockDataDir } from '../disk/lock.ts';
import { makeNewCluster, wasForced } from '../disk/new-cluster.ts';
import { type Resident, residentOf } from '../disk/resident.ts';
import type { MemberConfig } from '../ops/config.ts';
import type { Log } from '../ops/log.ts';
import { refuseTooLarge } from './image-weight.ts';
import { checkClientPorts, checkPeerPorts } from './port-check.ts';

/** Returns the member that is to be started. `resident`: the one that the directory has. */
export async function forceNewCluster(
  config: MemberConfig,
  resident: Resident | undefined,
  log: Log,
): Promise<Resident | undefined> {
  if (!config.forceNewCluster || resident === undefined) return resident;
  const paths = dataPaths(config.dataDir);
  if (await wasForced(paths)) {
    const again = 'it counts again after a start without it';
    log.warn(`--force-new-cluster: passed over, as the last start had it too; take it away (${again})`);
    return resident;
  }
  await checkPeerPorts(config);
  await checkClientPorts(config);
  const lock = await lockDataDir(paths);
  try {
    const notice = (line: string): void => log.warn(line);
    const made = await makeNewCluster(paths, { initial: resident.membership, weigh: refuseTooLarge, notice });
    if (made === undefined) {
      log.info('--force-new-cluster: nothing to do, as this member is alone; take the flag away');
      return resident;
    }
    const { former, clusterId, formerId, index, term } = made;
    const names = former.map(({ id, name }) => (name === '' ? id.toString(16) : name)).join(', ');
    const rest = 'they must not start on their old data again; add new members, and take the flag away';
    log.warn(`--force-new-cluster: this member is a new cluster by itself, without ${names}; ${rest}`, {
      cluster: clusterId,
      former: formerId,
      index,
      term,
    });
    if (!config.bumpRevisionOnStart) {
      const risk = 'if this member lagged behind, fencing tokens repeat and watchers miss events';
      log.warn(`--force-new-cluster: ${risk}; keep clients away, and restart it with --bump-revision-on-start too`);
    }
    return await residentOf(paths);
  } finally {
    await lock.release();
  }
}
