/**
 * Restores a member from a snapshot. This file decides whether the snapshot is new enough and which entries are kept;
 * the node does the I/O. Nothing is written, appended or applied between `beginInstall` and `finishInstall`.
 * Invariants: R11 (the commit and applied indexes never decrease, and a matching log suffix is kept).
 */
import { assert } from '../../base/assert.ts';
import { Configurations } from './confchange/configurations.ts';
import { findTermConflict } from './conflict.ts';
import type { Core } from './core.ts';
import { NO_MEMBER, type WriteGroup } from './entry.ts';
import { acceptAppend, hasOtherLeader } from './follower.ts';
import type { SnapshotHeader } from './message.ts';
import { pickTransferee } from './transfer.ts';
import { validateSnapshotHeader } from './validate.ts';

/** Returns the log to store with the snapshot, or undefined if that is invalid, of an old term or not new enough. */
export function beginInstall(core: Core, header: SnapshotHeader): WriteGroup | undefined {
  if (core.isHalted) return undefined;
  const rejection = validateSnapshotHeader(header, core.id);
  if (rejection !== undefined) {
    core.dropInvalid('malformed', header.from, rejection);
    return undefined;
  }
  if (core.writeOutstanding || header.term < core.term) return undefined;
  if (header.term === core.term && hasOtherLeader(core, header.from)) {
    core.dropInvalid('contradiction', header.from, 'a snapshot of a second leader in one term');
    return undefined;
  }
  core.becomeFollower(header.term, header.from);
  const { log, commit } = core;
  const { index, term } = header.meta;
  const conflict = findTermConflict(core, index, term);
  if (conflict !== undefined) {
    core.dropInvalid('conflict', header.from, conflict);
    return undefined;
  }
  // A member that has lost its state also accepts a snapshot below its commit index, provided that it leaves no gap
  // before the log.
  if (core.needsSnapshot ? index < log.base.index : index <= commit) return undefined;
  // The snapshot must still cover every applied entry, so that none is applied twice by this process.
  if (core.needsSnapshot && index < core.applying) return undefined;
  const matchesLog = log.term(index) === term;
  const entries = matchesLog ? log.slice(index + 1) : [];
  return { hardState: core.beginInstall(header, Math.max(commit, index)), entries };
}

/**
 * Only the current leader's snapshot shows that our history has diverged. A deposed leader may be the one whose history
 * has (R17).
 */
export function reportSnapshotConflict(core: Core, { from, term }: SnapshotHeader, reason: string): void {
  const isFromLeader = term > core.term || (term === core.term && !hasOtherLeader(core, from));
  core.dropInvalid(isFromLeader ? 'conflict' : 'contradiction', from, reason);
}

/** Whether another member has a valid state: our leader, or a follower that could take over from us. */
export function peerHasState(core: Core): boolean {
  const { leadership } = core;
  return leadership === undefined ? core.leader !== NO_MEMBER : pickTransferee(core, leadership) !== undefined;
}

/**
 * Declares the applied state invalid (D6). The log is intact, so the member still votes and acknowledges entries while
 * it waits for a snapshot. A leader steps down and asks the best follower, if there is one, to campaign.
 */
export function discardState(core: Core): void {
  const { leadership, id: from, term } = core;
  if (leadership !== undefined) {
    const to = pickTransferee(core, leadership);
    if (to !== undefined) core.send({ type: 'timeoutNow', from, to, term });
  }
  if (core.role !== 'follower') core.becomeFollower(term, NO_MEMBER);
  core.needsSnapshot = true;
}

/** Makes the log start after the installed snapshot, and acknowledges the snapshot to the leader. */
export function finishInstall(core: Core): void {
  const { header } = core.finishInstall();
  const { index, term, configuration } = header.meta;
  core.log.restore({ index, term });
  core.configurations = new Configurations(configuration, index, core.log.slice(index + 1));
  core.commitTo(index);
  core.applying = index;
  core.needsSnapshot = false;
  assert(core.commit <= core.log.lastIndex, 'R11: the new log must reach the commit index');
  if (core.term === header.term && core.leader === header.from) acceptAppend(core, header.from, core.commit, 0);
}
