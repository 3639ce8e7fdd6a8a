/**
 * The grpc.health.v1 service. A member is SERVING if it can reach a leader, has caught up, and its state may be served
 * (`Member.suspendReason`). As in etcd, only the empty service name is known.
 */

import { NO_MEMBER } from '../../core/raft/entry.ts';
import { onCallEnd } from '../../transport/rpc/service.ts';
import { type Api, unary } from './method.ts';
import type { ServiceMethods } from './rpc-traits.ts';
import { rpcError } from './wire/errors.ts';
import { wire } from './wire/messages.ts';

const serving = 1;
const notServing = 2;
const serviceUnknown = 3;
/** How often a health watch checks the status. */
const pollMs = 500;

export function healthService({ member }: Api): ServiceMethods {
  const status = (): number =>
    member.leader === NO_MEMBER || member.isCutOff || member.catchUp.isInProgress || member.suspendReason !== undefined
      ? notServing
      : serving;
  return {
    '/grpc.health.v1.Health/Check': unary('HealthCheck', async (message) => {
      if (message.service !== '') throw rpcError('unknownHealthService');
      return { status: status() };
    }),
    '/grpc.health.v1.Health/Watch': {
      kind: 'serverStream',
      call: (request, outgoing, ctx) => {
        const isKnown = wire.HealthCheckRequest.decode(request).service === '';
        let lastSent: number | undefined;
        const sendIfChanged = (): void => {
          const current = isKnown ? status() : serviceUnknown;
          if (current === lastSent) return;
          lastSent = current;
          outgoing.write(wire.HealthCheckResponse.encode({ status: current }));
        };
        sendIfChanged();
        const timer = member.clock.every(pollMs, sendIfChanged);
        onCallEnd(ctx, () => timer.cancel());
      },
    },
  };
}
