/**
 * Decides which member a process is: the one in its data directory, or a new one that a cluster file or etcd's flags
 * define. The directory must be locked. Invariants: S6 (wrong data directories are rejected).
 */
import { emptyLog, initialLog } from '../../core/raft/confchange/bootstrap.ts';
import { encodeMembership } from '../../core/raft/confchange/membership.ts';
import { DataDirError } from '../../storage/datadir/error.ts';
import type { FoundData } from '../../storage/datadir/inspect.ts';
import type { DataDirWatch } from '../../storage/datadir/late-volume.ts';
import { createMember } from '../../storage/datadir/member.ts';
import { checkNotMigrating, isMigrating, unmarkMigration } from '../../storage/datadir/migration-marker.ts';
import { dataPaths } from '../../storage/datadir/paths.ts';
import { recordForced } from '../../storage/force-new-cluster.ts';
import type { MemberConfig } from '../config/config.ts';
import { enrollUnlessUsable } from '../enrollment/data-dir.ts';
import type { Logger } from '../log/logger.ts';
import type { ServerCredentials } from '../network/credentials.ts';
import type { PeerPort } from '../network/peer-port.ts';
import { handleForceNewCluster } from './force-new-cluster.ts';
import { resolveInitialCluster } from './initial-cluster.ts';
import { joinCluster } from './join.ts';
import { foundingMember, type NewMember, type RestartingMember, restartingMember } from './membership.ts';

export interface IdentityOptions {
  readonly config: MemberConfig;
  readonly credentials: ServerCredentials;
  readonly log: Logger;
}

export interface ObtainedIdentity {
  readonly self: NewMember | RestartingMember;
  /** Whether this start has enrolled, and so has written the member's files. */
  readonly hasEnrolled: boolean;
}

/**
 * Resolves with `removed` if an operator has removed the name under which the process tried to enroll. Throws a
 * `StartupError`, a `DataDirError`, `DataDirChanged` or the abort reason of `stop`.
 */
export async function obtainIdentity(
  options: IdentityOptions,
  found: FoundData,
  watch: DataDirWatch,
  stop: AbortSignal,
): Promise<ObtainedIdentity | 'removed'> {
  const { config, credentials, log } = options;
  const { clusterFile } = config;
  let stored = found;
  if (clusterFile !== undefined) {
    // The secret may have been rotated since the process started.
    const file = { ...clusterFile, contents: credentials.currentFile() ?? clusterFile.contents };
    const member = await enrollUnlessUsable(
      { config, file, acceptor: credentials.peerAcceptor, log },
      found,
      watch,
      stop,
    );
    if (member === 'removed') return member;
    stored = member;
  }
  if (stored instanceof DataDirError) throw stored;
  const self =
    stored === undefined
      ? await watch.during(stop, (signal) => newMemberFromFlags(options, signal))
      : restartingMember(config, await handleForceNewCluster(options, stored, stop));
  return { self, hasEnrolled: stored !== found };
}

async function newMemberFromFlags(
  { config, credentials, log }: IdentityOptions,
  stop: AbortSignal,
): Promise<NewMember> {
  if (config.initialClusterState === 'existing') return joinCluster(config, credentials.peerAcceptor, log, stop);
  return foundingMember(await resolveInitialCluster(config, log, stop));
}

/**
 * Makes the identity final, and stores it if it is new.
 *
 * The flags give a founding member the same ID at every start. If its peers know that ID, it has lost the record of its
 * votes and the entries that it acknowledged, and must not start. So it asks them first. A migrated member asks them
 * too: only those with the same state have the IDs that it looks for.
 */
export async function confirmIdentity(
  config: MemberConfig,
  self: NewMember | RestartingMember,
  peerPort: PeerPort,
  watch: DataDirWatch,
  stop: AbortSignal,
): Promise<void> {
  const paths = dataPaths(config.dataDir);
  const asksPeers = self.fresh ? self.joins !== true : self.hasNeverStarted === true && (await isMigrating(paths));
  stop.throwIfAborted();
  if (asksPeers) await watch.during(stop, (signal) => peerPort.meetAll(signal));
  if (self.fresh) {
    // A migration may have been attempted while this member waited for its peers.
    await checkNotMigrating(paths);
    const { membership } = self;
    const initial = self.joins === true ? emptyLog : initialLog(encodeMembership(membership));
    await createMember(paths, { identity: self, membership, initial });
  }
  await unmarkMigration(paths);
  await recordForced(paths, config.forceNewCluster);
}
