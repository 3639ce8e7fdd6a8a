/** A lease in milliseconds (`Grant` in `proto/leasehold/v1/lease.proto`). etcd's own calls have no word for less than a second. */
import { wireType } from '../wire/codec.ts';
import { bigintOf, type Int, int64Of, numberOf } from '../wire/int64.ts';
import type { Answer } from '../wire/messages.ts';
import { Headers } from './header.ts';
import { leaseCallerOf } from './lease-callers.ts';
import type { LeaseObserver } from './lease-wire.ts';
import type { Member } from './member.ts';
import { unary } from './method.ts';
import type { Served } from './needs.ts';
import { write } from './write.ts';

interface Granted {
  readonly id: Int;
  readonly ttlMs: Int;
}

/** Codecs of this call's messages. */
export const grantWire = {
  NewLease: wireType<Granted>('leasehold.v1.NewLease'),
  GrantResponse: wireType<Answer & Granted>('leasehold.v1.GrantResponse'),
};

export function leaseGrantService(member: Member, observer: LeaseObserver): Served {
  const headers = new Headers(member);
  const { options } = member;
  return {
    '/leasehold.v1.Lease/Grant': unary(grantWire.NewLease, grantWire.GrantResponse, async (message, ctx, bytes) => {
      const ttlMs = Math.max(numberOf(message.ttlMs), options.minTtlMs);
      const id = bigintOf(message.id) || options.newLeaseId();
      const { result, revision } = await write(member, { type: 'grant', id, ttlMs }, 'grant', ctx, bytes);
      observer.leaseGranted(result.ttlMs / 1_000);
      member.leaseCallers.granted(result.id, leaseCallerOf(ctx, true), member.clock.nowMs());
      return { header: headers.at(revision), id: int64Of(result.id), ttlMs: result.ttlMs };
    }),
  };
}
