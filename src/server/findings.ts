/** Logs the node's findings: what was found, the automatic reaction, and what the operator should do. */
import { unreachable } from '../base/assert.ts';
import type { Finding } from '../node/ports.ts';
import type { Log } from '../ops/log.ts';

export function tellFinding(log: Pick<Log, 'error' | 'warn' | 'info'>, finding: Finding): void {
  switch (finding.type) {
    case 'wrongHere': {
      const { index, digest, majority } = finding;
      const what = 'the state of this member differs from that of the majority';
      log.error(`${what}: it serves nobody until it has the state of another member; look at its memory`, {
        index,
        digest,
        majority,
      });
      return;
    }
    case 'wrong': {
      const { member, index, digest, majority } = finding;
      const next = 'when it serves again, leasectl alarm disarm ends the alarm';
      log.error(`a member has another state than the majority: its CORRUPT alarm is raised; ${next}`, {
        member,
        index,
        digest,
        majority,
      });
      return;
    }
    case 'unsound': {
      const what = 'what is in the memory of this member is not what was written there';
      const next = finding.gaveUp ? 'it serves nobody until it has the state of another member' : 'restart it';
      log.error(`${what}: ${next}; test its memory`);
      return;
    }
    case 'renewed':
      log.info(
        'this member has the state of another member and serves again; leasectl alarm disarm ends its alarm, if one is raised',
      );
      return;
    case 'disputed': {
      const digests = [...finding.digests].map(([member, digest]) => `${member.toString(16)}: ${digest}`);
      log.error(
        'members have different states, and no majority says which is right: see docs/OPERATING.md#what-it-says-and-what-to-do',
        {
          index: finding.index,
          digests,
        },
      );
      return;
    }
    case 'slowLeader':
      log.warn(
        'this member gives up leadership, as it is much slower than the others; check its disk, network and CPU',
        {
          diskMs: finding.diskMs,
          roundTripMs: finding.linkMs,
        },
      );
      return;
    default:
      unreachable(finding);
  }
}
