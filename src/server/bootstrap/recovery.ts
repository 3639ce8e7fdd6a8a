/**
 * Keeps the client ports closed during a recovery, which the leader ends (`core/node/leader/term-start.ts`).
 * Invariants: S16 (a recovery waits for the TTLs).
 */
import { setTimeout as sleep } from 'node:timers/promises';
import type { Node } from '../../core/node/node.ts';
import { type Index, NO_MEMBER } from '../../core/raft/entry.ts';
import type { Logger } from '../log/logger.ts';

const pollMs = 20;

/** `entryIndex` is that of the recovery entry in the log, or 0. Resolves early if `isStopping` returns true. */
export async function waitForRecovery(
  node: Pick<Node, 'machine' | 'raft' | 'options'>,
  entryIndex: Index,
  log: Logger,
  isStopping: () => boolean,
  missingNames: () => readonly string[],
): Promise<void> {
  const isRecovering = (): boolean => {
    const { appliedIndex, scalars, revision, memberAttributes } = node.machine;
    const isNew = revision === 1 && memberAttributes.list().length === 0;
    const waitsIfNew = (node.options.revisions?.newClusterWaitMs ?? 0) > 0;
    return appliedIndex < entryIndex || scalars.get('recovery') > 0 || (isNew && waitsIfNew);
  };
  for (let lastLogged = ''; isRecovering() && !isStopping(); await sleep(pollMs)) {
    const awaited =
      node.raft.leader === NO_MEMBER
        ? `a majority of the members has elected a leader; not connected: ${missingNames().join(', ') || 'none'}`
        : 'any locks of a previous cluster have expired; the leader logs the time that is left';
    if (awaited !== lastLogged) log.info(`recovery: client ports stay closed until ${awaited}`);
    lastLogged = awaited;
  }
}
