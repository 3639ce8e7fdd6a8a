/** Reports in a metric and the log when this member sends its clients elsewhere because it is behind the leader. */
import type { CatchUp } from '../api/catch-up.ts';
import type { Logger } from '../log/logger.ts';
import type { MetricRegistry } from '../metrics/collectors.ts';

export function monitorCatchUp(catchUp: CatchUp, registry: MetricRegistry, log: Logger): void {
  const help = '1 while this member sends its clients to other members, because it is catching up with the leader.';
  registry.observeGauge('leasehold_catching_up', help, () => catchUp.phase === 'behind');
  let behindSinceMs: number | undefined;
  catchUp.onChange(() => {
    if (catchUp.phase === 'behind' && behindSinceMs === undefined) {
      behindSinceMs = performance.now();
      log.info('catching up with the leader; clients are sent to other members');
    }
    if (catchUp.isInProgress || behindSinceMs === undefined) return;
    const tookMs = Math.round(performance.now() - behindSinceMs);
    behindSinceMs = undefined;
    if (catchUp.phase === 'current') log.info('caught up with the leader', { tookMs });
    else log.warn('catching up was interrupted; check that this member can reach a leader', { tookMs });
  });
}
