/** etcd's Watch service, and leasehold's variant that also reports why keys were deleted. See `WatchStream`. */

import { watchProgressMsDefault } from '../../../base/limits.ts';
import type { Method } from '../../../transport/rpc/service.ts';
import type { Api } from '../method.ts';
import type { ServiceMethods } from '../rpc-traits.ts';
import { EventCache } from '../wire/encode/watch-responses.ts';
import { WatchStream } from './stream.ts';

/** `progressIntervalMs` is etcd's --watch-progress-notify-interval. */
export function watchService(
  api: Api,
  progressIntervalMs = watchProgressMsDefault,
  events = new EventCache(),
): ServiceMethods {
  const { member } = api;
  const shared = { events, requestsOverBudget: 0, ...api };
  const method = ({ withCauses }: { readonly withCauses: boolean }): Method => ({
    kind: 'bidi',
    call: (incoming, outgoing, ctx) => {
      // Keeps the streams from sending their progress notifications at the same time.
      const jitterMs = member.clock.random() * progressIntervalMs * 0.1;
      new WatchStream(shared, incoming, outgoing, ctx, progressIntervalMs + jitterMs, withCauses);
    },
  });
  return {
    '/etcdserverpb.Watch/Watch': method({ withCauses: false }),
    '/leasehold.v1.Watch/Watch': method({ withCauses: true }),
  };
}
