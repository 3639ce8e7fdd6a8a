/**
 * Our own Lease service (`proto/leasehold/v1/lease.proto`): many keep-alives a message, in exact milliseconds. Shares its stream with
 * etcd's service. L2, L3.
 */

import { leasesPerKeepAliveMax } from '../base/limits.ts';
import { wireType } from '../wire/codec.ts';
import { rpcError } from '../wire/errors.ts';
import { bigintOf } from '../wire/int64.ts';
import { keepAliveBatchResponse, readKeepAliveBatch } from '../wire/keep-alive-codec.ts';
import type { Message } from '../wire/messages.ts';
import { halvesOf } from '../wire/proto-fields.ts';
import type { Admission } from './admission/admission.ts';
import { type HeaderField, Headers } from './header.ts';
import { type KeepAliveMessages, keepAliveStream, type Renewal } from './keep-alive-stream.ts';
import type { LeaseObserver } from './lease-wire.ts';
import type { Member } from './member.ts';
import type { Served } from './needs.ts';

export type KeepAliveRequest = Message<'KeepAliveRequest'>;
export type KeepAliveResponse = Message<'KeepAliveResponse'>;

/** Codecs of this service's messages. */
export const batchWire = {
  KeepAliveRequest: wireType<KeepAliveRequest>('leasehold.v1.KeepAliveRequest'),
  KeepAliveResponse: wireType<KeepAliveResponse>('leasehold.v1.KeepAliveResponse'),
};

export function leaseBatchService(
  member: Member,
  observer: LeaseObserver,
  admission: Admission,
  keepAlivesPerStream?: number,
): Served {
  const method = keepAliveStream(batches, member, new Headers(member), observer, admission, keepAlivesPerStream);
  return { '/leasehold.v1.Lease/KeepAlive': method };
}

const batches: KeepAliveMessages = {
  // Each varint ends with a byte below 0x80.
  countIn: (bytes, from, to) => {
    let count = 0;
    for (let at = from; at < to && count < leasesPerKeepAliveMax; at++) if ((bytes[at] as number) < 0x80) count++;
    return Math.max(1, count);
  },
  read: (bytes, from, to, taker) => {
    const request = bytes.subarray(from, to);
    if (readKeepAliveBatch(request, leasesPerKeepAliveMax, taker)) return;
    const { ids } = batchWire.KeepAliveRequest.decode(request);
    if (ids.length > leasesPerKeepAliveMax) throw rpcError('tooManyKeepAlives');
    for (const id of ids) {
      const { hi, lo } = halvesOf(bigintOf(id));
      taker.takeId(hi, lo);
    }
  },
  ttlOf: (ttlMs) => ttlMs,
  send: (renewals, outgoing) => {
    let taken = true;
    for (let from = 0; from < renewals.length; from += leasesPerKeepAliveMax) {
      const some = renewals.slice(from, from + leasesPerKeepAliveMax);
      taken = keepAliveBatchResponse(some, earliest(some).bytes).send(outgoing) && taken;
    }
    return taken;
  },
};

/** Header of the oldest request. */
function earliest(renewals: readonly Renewal[]): HeaderField {
  return renewals.reduce((first, each) => (each.header.revision < first.header.revision ? each : first)).header;
}
