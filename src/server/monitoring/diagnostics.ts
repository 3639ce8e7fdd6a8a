/** Logs a problem that the node has detected, its automatic reaction, and what the operator should do. */
import { unreachable } from '../../base/assert.ts';
import type { Diagnostic } from '../../core/node/ports.ts';
import type { MemberId } from '../../core/raft/entry.ts';
import type { InvalidKind } from '../../core/raft/types.ts';
import type { Logger } from '../log/logger.ts';

const historyGuide = 'docs/operate/troubleshooting.md#diverged-history';

const invalidMessageTexts: Readonly<Record<Exclude<InvalidKind, 'conflict'>, string>> = {
  malformed: 'dropped an invalid message from a peer; check the release and the memory of that member',
  contradiction: `dropped a message which shows that a member has forgotten a vote or a write; see ${historyGuide}`,
  lostEntries: `this member has lost entries that it acknowledged: it was reverted, or its disk is faulty; see ${historyGuide}`,
};

/** Logged when the conflict is found, and at every later start. */
export function logDivergedHistory(log: Pick<Logger, 'error'>, fields: { reason: string; leader?: MemberId }): void {
  const problem = "the history of this member has diverged from the leader's";
  const action = 'it stops serving and keeps its data, which may be the only copy of acknowledged writes';
  log.error(`${problem}: ${action}; save a snapshot from it, and then replace it: ${historyGuide}`, fields);
}

export function logDiagnostic(log: Pick<Logger, 'error' | 'warn' | 'info'>, diagnostic: Diagnostic): void {
  switch (diagnostic.type) {
    case 'localMismatch': {
      const { index, digest, majority } = diagnostic;
      const problem = 'the state of this member differs from that of the majority';
      const action = 'it stops serving until it has installed a snapshot';
      log.error(`${problem}: ${action}; test its memory`, { index, digest, majority });
      return;
    }
    case 'peerMismatch': {
      const { member, index, digest, majority } = diagnostic;
      const action = 'once it serves again, run leasectl alarm disarm';
      const problem = 'a member has diverged from the majority; raised its CORRUPT alarm';
      log.error(`${problem}; ${action}`, { member, index, digest, majority });
      return;
    }
    case 'memoryCorrupt': {
      const problem = 'the in-memory state of this member is corrupt';
      const action = diagnostic.stateDiscarded ? 'it stops serving until it has installed a snapshot' : 'restart it';
      log.error(`${problem}: ${action}; test its memory`);
      return;
    }
    case 'repaired':
      log.info(
        'this member installed a snapshot and is serving again; if it has a CORRUPT alarm, run leasectl alarm disarm',
      );
      return;
    case 'disputed': {
      const digests = [...diagnostic.digests].map(([member, digest]) => `${member.toString(16)}: ${digest}`);
      const problem = 'members have diverged, and no majority agrees on a state';
      log.error(`${problem}: see docs/operate/troubleshooting.md#diverged-state`, { index: diagnostic.index, digests });
      return;
    }
    case 'historyDiverged':
      logDivergedHistory(log, { reason: diagnostic.reason, leader: diagnostic.leader });
      return;
    case 'invalidMessage': {
      const { kind, from, reason } = diagnostic;
      log[kind === 'malformed' || kind === 'lostEntries' ? 'warn' : 'error'](invalidMessageTexts[kind], {
        from,
        reason,
      });
      return;
    }
    case 'unusableClocks': {
      const problem = "the revision is over an hour ahead of the members' clocks, or these are far in the future";
      const remedy =
        'correct the clocks or, if they are right, take a new backup: docs/BACKUPS.md#revisions-after-a-restore';
      log.warn(`${problem}, so a restore may lower fencing tokens; ${remedy}`, { revision: diagnostic.revision });
      return;
    }
    case 'unconfirmedClock': {
      const problem = "this member's clock is over 30 days past its last write, and no other clock confirms that";
      const remedy = 'correct the clock if it is wrong; if this directory is an old copy, restart the member';
      log.warn(`${problem}, so the revision stays; ${remedy}`, { revision: diagnostic.revision });
      return;
    }
    case 'historyLimit':
      log.info(
        'history has nearly filled the quota, disk or memory, so its oldest part is compacted from now on: docs/OPERATING.md#history',
        { liveBytes: diagnostic.liveBytes, historyBytes: diagnostic.historyBytes },
      );
      return;
    case 'laggingLeader':
      log.info('transferring leadership to a member that has applied more of the log');
      return;
    case 'slowLeader':
      log.warn(
        'transferring leadership because this member is much slower than the others; check its disk, network and CPU',
        { diskMs: diagnostic.diskMs, roundTripMs: diagnostic.linkMs },
      );
      return;
    default:
      unreachable(diagnostic);
  }
}
