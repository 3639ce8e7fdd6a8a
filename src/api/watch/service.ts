/** etcd's Watch service, and leasehold's variant that also reports why keys were deleted. Each RPC is served by a `WatchStream`. */

import { watchProgressMsDefault } from '../../base/limits.ts';
import type { Metrics } from '../../ops/metrics/metrics.ts';
import type { ServiceMethods } from '../access-levels.ts';
import type { Admission } from '../admission/admission.ts';
import { bufferUntil, isCatchingUp, waitForCatchUp } from '../catch-up.ts';
import type { Member } from '../member.ts';
import { EventCache } from '../wire/encode/watch-responses.ts';
import { toRpcError } from '../wire/errors.ts';
import type { Method } from '../wire/transport.ts';
import { WatchScheduler, WatchTaskQueue } from './scheduler.ts';
import { WatchStream } from './stream.ts';

/** `progressIntervalMs` is etcd's --watch-progress-notify-interval. */
export function watchService(
  member: Member,
  admission: Admission,
  { access }: Pick<Metrics, 'access'>,
  onBug: (error: unknown) => void,
  progressIntervalMs = watchProgressMsDefault,
): ServiceMethods {
  return watchTable(member, admission, progressIntervalMs, new EventCache(), onBug, () =>
    access.rejected('not_permitted'),
  );
}

/** Like `watchService`, but takes the event cache, so that tests can read its counters. */
export function watchTable(
  member: Member,
  admission: Admission,
  progressIntervalMs: number,
  events: EventCache,
  onBug: (error: unknown) => void,
  onDenied: () => void = () => undefined,
): ServiceMethods {
  const shared = { admission, events, scheduler: new WatchScheduler(), tasks: new WatchTaskQueue(), onDenied };
  const method = (withCauses: boolean): Method => ({
    kind: 'bidi',
    call: (incoming, outgoing, ctx) => {
      // Keeps streams from all sending progress at once.
      const jitterMs = member.clock.random() * progressIntervalMs * 0.1;
      const fail = (error: unknown): void => outgoing.fail(toRpcError(error, onBug));
      const source = isCatchingUp(member) ? bufferUntil(waitForCatchUp(member, ctx), incoming, fail) : incoming;
      const requests = shared.tasks.throttle(source);
      new WatchStream(member, shared, requests, outgoing, ctx, progressIntervalMs + jitterMs, withCauses);
    },
  });
  return { '/etcdserverpb.Watch/Watch': method(false), '/leasehold.v1.Watch/Watch': method(true) };
}
