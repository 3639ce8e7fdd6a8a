/**
 * Logs a problem that the node has detected, its automatic reaction, and what the operator should do. A digest is a hash of a member's
 * whole state, which members compare at the same log index.
 */
import { unreachable } from '../../base/assert.ts';
import type { Diagnostic } from '../../node/ports.ts';
import type { Logger } from '../../ops/log/logger.ts';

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
