/** Reports applied entries to the metrics, the membership tracker and the log. */
import type { Entry } from '../../core/raft/entry.ts';
import type { AppliedCommand } from '../../core/store/commands/outcome.ts';
import type { Logger } from '../log/logger.ts';
import type { MembershipTracker } from '../membership-tracker.ts';
import type { Metrics } from '../metrics/metrics.ts';

/** Until the member is ready, the entries may be old, so they are not logged. */
export function createApplyObserver(
  metrics: Metrics,
  membershipTracker: Pick<MembershipTracker, 'applied'>,
  log: Logger,
  isReady: () => boolean,
): (entry: Entry, commands: readonly AppliedCommand[]) => void {
  return (entry, commands) => {
    if (entry.kind === 'configuration') membershipTracker.applied(entry.payload);
    for (const { command, outcome } of commands) {
      if (!outcome.ok) continue;
      metrics.etcd.applied(command.type, outcome.result);
      if (command.type === 'checkpoint') metrics.leasesCheckpointed(command.leases.length);
      if (command.type !== 'freeze' && command.type !== 'frozen') continue;
      const hadEffect = outcome.result.type === 'done' && outcome.result.touched > 0;
      if (hadEffect && isReady()) logFreeze(command, log);
    }
  };
}

/**
 * A `freeze` command starts or lifts a freeze, and a `frozen` command records its remaining time. `forMs` is the
 * requested duration, `by` the requester, and `why` the stated reason.
 */
function logFreeze(command: AppliedCommand['command'], log: Logger): void {
  if (command.type === 'frozen' && command.leftMs === 0) log.info('lease expiry resumed: the freeze timed out');
  if (command.type !== 'freeze') return;
  const { forMs, by, why } = command;
  if (forMs === 0) log.info('lease expiry resumed: the freeze was lifted', { by });
  else log.warn('lease expiry is suspended: the leases are frozen', { seconds: forMs / 1_000, by, why });
}
