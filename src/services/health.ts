/** grpc.health.v1: the member serves when it reaches a leader and shows its state. Only the empty service name is known, as in etcd. */

import { NO_MEMBER } from '../store/entry.ts';
import { onceOver } from '../wire/call-end.ts';
import { rpcError } from '../wire/errors.ts';
import { wire } from '../wire/messages.ts';
import type { Member } from './member.ts';
import { unary } from './method.ts';
import type { Served } from './needs.ts';

const serving = 1;
const notServing = 2;
const serviceUnknown = 3;
/** How often a health watch checks the status. */
const lookMsDefault = 500;

export function healthService(member: Member, lookMs = lookMsDefault): Served {
  const status = (): number =>
    member.status().leader === NO_MEMBER || member.isCutOff || member.withheld !== undefined ? notServing : serving;
  return {
    '/grpc.health.v1.Health/Check': unary(wire.HealthCheckRequest, wire.HealthCheckResponse, async (message) => {
      if (message.service !== '') throw rpcError('unknownHealthService');
      return { status: status() };
    }),
    '/grpc.health.v1.Health/Watch': {
      kind: 'serverStream',
      call: (request, outgoing, ctx) => {
        const known = wire.HealthCheckRequest.decode(request).service === '';
        let said: number | undefined;
        const say = (): void => {
          const now = known ? status() : serviceUnknown;
          if (now === said) return;
          said = now;
          outgoing.write(wire.HealthCheckResponse.encode({ status: now }));
        };
        say();
        const timer = member.clock.every(lookMs, say);
        onceOver(ctx, () => timer.cancel());
      },
    },
  };
}
