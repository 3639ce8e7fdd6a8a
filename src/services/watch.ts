/** etcd's Watch service, and leasehold's with the causes of deletions: one `WatchStream` per call of either. */

import { watchProgressMsDefault } from '../base/limits.ts';
import type { Metrics } from '../ops/metrics.ts';
import { toRpcError } from '../wire/errors.ts';
import type { Method } from '../wire/transport.ts';
import { EventBytes } from '../wire/watch-encode.ts';
import type { Admission } from './admission/admission.ts';
import { caughtUp, heldUntil, isCatchingUp } from './after-start.ts';
import type { Member } from './member.ts';
import type { Served } from './needs.ts';
import { WatchChores } from './watch-chores.ts';
import { WatchStream } from './watch-stream.ts';
import { WatchTurns } from './watch-turns.ts';

/** `progressIntervalMs`: etcd's --watch-progress-notify-interval. */
export function watchService(
  member: Member,
  admission: Admission,
  { access }: Pick<Metrics, 'access'>,
  onBug: (error: unknown) => void,
  progressIntervalMs = watchProgressMsDefault,
): Served {
  return watchTable(member, admission, progressIntervalMs, new EventBytes(), onBug, () =>
    access.refused('not_permitted'),
  );
}

/** The service with the caller's own encoder, whose counts it can read. */
export function watchTable(
  member: Member,
  admission: Admission,
  progressIntervalMs: number,
  events: EventBytes,
  onBug: (error: unknown) => void,
  denied: () => void = () => undefined,
): Served {
  const shared = { admission, events, turns: new WatchTurns(), chores: new WatchChores(), denied };
  const method = (withCauses: boolean): Method => ({
    kind: 'bidi',
    call: (incoming, outgoing, ctx) => {
      // Keeps streams from all sending progress at once.
      const jitterMs = member.clock.random() * progressIntervalMs * 0.1;
      const fail = (error: unknown): void => outgoing.fail(toRpcError(error, onBug));
      const due = isCatchingUp(member) ? heldUntil(caughtUp(member, ctx), incoming, fail) : incoming;
      const requests = shared.chores.paced(due);
      new WatchStream(member, shared, requests, outgoing, ctx, progressIntervalMs + jitterMs, withCauses);
    },
  });
  return { '/etcdserverpb.Watch/Watch': method(false), '/leasehold.v1.Watch/Watch': method(true) };
}
