/**
 * Implements --force-new-cluster: the member leaves its old cluster before it accepts any connection. The flag is
 * ignored if the previous start had it too, so that a forgotten flag does not drop the members added since.
 */

import { type ExistingMember, inspectMember } from '../../storage/datadir/inspect.ts';
import { dataPaths } from '../../storage/datadir/paths.ts';
import { convertToNewCluster, wasForced } from '../../storage/force-new-cluster.ts';
import type { MemberConfig } from '../config/config.ts';
import { findPossibleVoters } from '../enrollment/sole-voter.ts';
import type { Logger } from '../log/logger.ts';
import type { ServerCredentials } from '../network/credentials.ts';
import { checkNoMajority } from './majority-check.ts';
import { checkFitsInMemory } from './memory-estimate.ts';

/** Takes the member stored in the locked data directory, and returns the member to start. */
export async function handleForceNewCluster(
  {
    config,
    credentials,
    log,
  }: { readonly config: MemberConfig; readonly credentials: ServerCredentials; readonly log: Logger },
  stored: ExistingMember,
  stop: AbortSignal,
): Promise<ExistingMember> {
  if (!config.forceNewCluster) return stored;
  const paths = dataPaths(config.dataDir);
  if (await wasForced(paths)) {
    const hint = 'it takes effect again after one start without it';
    log.warn(`--force-new-cluster: ignored, because the previous start had it too; remove it (${hint})`);
    return stored;
  }
  await checkNoMajority(config, stored, credentials.peerAcceptor, stop);
  const notice = (line: string): void => log.warn(line);
  // The directory may be a copy from before these joined. The new cluster must then stop them like any former member.
  const listed = config.clusterFile?.contents.members.filter(({ name }) => name !== config.name) ?? [];
  const possibleVoters = stored.membership === undefined ? [] : findPossibleVoters(listed, stored.membership);
  const options = { initial: stored.membership, checkMemory: checkFitsInMemory, notice };
  const result = await convertToNewCluster(paths, options, possibleVoters.length > 0);
  if (result === undefined) {
    log.info('--force-new-cluster: nothing to do, because this is the only member; remove the flag');
    return stored;
  }
  const { former, clusterId, formerId, index, term } = result;
  const formerNames = former.map(({ id, name }) => (name === '' ? id.toString(16) : name));
  const names = [...new Set([...formerNames, ...possibleVoters.map(({ name }) => name)])].join(', ');
  const advice = 'it stops them if they return with their old data; add new members, and remove the flag';
  log.warn(`--force-new-cluster: created a new one-member cluster without ${names}; ${advice}`, {
    cluster: clusterId,
    former: formerId,
    index,
    term,
  });
  if (config.recoveryWaitMs === undefined) {
    const limit = 'locks wait for the longest TTL that this member knows of';
    log.warn(`--force-new-cluster: ${limit}; stop the holders of any longer one that came into use while it was down`);
  }
  return await inspectMember(paths.member);
}
