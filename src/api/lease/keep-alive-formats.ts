/**
 * The two message formats of a keep-alive stream. etcd's LeaseKeepAlive has one lease per message and TTLs in whole seconds.
 * leasehold.v1.Lease/KeepAlive has many leases per message and TTLs in milliseconds.
 * Invariants (docs/internals/invariants.md): L2 (ended leases stay ended), L3 (only confirmed leaders expire leases).
 */

import { leasesPerKeepAliveMax } from '../../base/limits.ts';
import type { ServiceMethods } from '../access-levels.ts';
import type { Admission } from '../admission/admission.ts';
import { type HeaderField, ResponseHeaders } from '../header.ts';
import type { Member } from '../member.ts';
import { wireType } from '../wire/codec.ts';
import { splitInt64 } from '../wire/encode/fields.ts';
import { rpcError } from '../wire/errors.ts';
import { toBigInt } from '../wire/int64.ts';
import {
  encodeKeepAliveBatch,
  encodeKeepAliveResponses,
  readKeepAlive,
  readKeepAliveBatch,
  trySendKeepAlive,
} from '../wire/keep-alive-codec.ts';
import { type Message, wire } from '../wire/messages.ts';
import { type LeaseObserver, wholeSeconds } from './common.ts';
import { type KeepAliveFormat, keepAliveMethod, type Renewal } from './keep-alive-stream.ts';

const decodeLeaseId = (request: Uint8Array) => wire.LeaseKeepAliveRequest.decode(request).ID;

export const etcdKeepAliveFormat: KeepAliveFormat = {
  countLeases: () => 1,
  read: (bytes, from, to, sink) => readKeepAlive(bytes, from, to, sink, decodeLeaseId),
  convertTtl: wholeSeconds,
  send: (renewals, outgoing) =>
    (renewals.length === 1 && trySendKeepAlive(renewals[0] as Renewal, outgoing)) ||
    encodeKeepAliveResponses(renewals).send(outgoing),
};

export type KeepAliveRequest = Message<'KeepAliveRequest'>;
export type KeepAliveResponse = Message<'KeepAliveResponse'>;

export const batchWire = {
  KeepAliveRequest: wireType<KeepAliveRequest>('leasehold.v1.KeepAliveRequest'),
  KeepAliveResponse: wireType<KeepAliveResponse>('leasehold.v1.KeepAliveResponse'),
};

export function leaseBatchService(
  member: Member,
  observer: LeaseObserver,
  admission: Admission,
  keepAlivesPerStream?: number,
): ServiceMethods {
  const method = keepAliveMethod(
    batchFormat,
    member,
    new ResponseHeaders(member),
    observer,
    admission,
    keepAlivesPerStream,
  );
  return { '/leasehold.v1.Lease/KeepAlive': method };
}

const batchFormat: KeepAliveFormat = {
  // Each varint ends with a byte below 0x80.
  countLeases: (bytes, from, to) => {
    let count = 0;
    for (let at = from; at < to && count < leasesPerKeepAliveMax; at++) if ((bytes[at] as number) < 0x80) count++;
    return Math.max(1, count);
  },
  read: (bytes, from, to, sink) => {
    const request = bytes.subarray(from, to);
    if (readKeepAliveBatch(request, leasesPerKeepAliveMax, sink)) return;
    const { ids } = batchWire.KeepAliveRequest.decode(request);
    if (ids.length > leasesPerKeepAliveMax) throw rpcError('tooManyKeepAlives');
    for (const id of ids) {
      const { hi, lo } = splitInt64(toBigInt(id));
      sink.onLeaseId(hi, lo);
    }
  },
  convertTtl: (ttlMs) => ttlMs,
  send: (renewals, outgoing) => {
    let isWritable = true;
    for (let from = 0; from < renewals.length; from += leasesPerKeepAliveMax) {
      const batch = renewals.slice(from, from + leasesPerKeepAliveMax);
      isWritable = encodeKeepAliveBatch(batch, earliestHeader(batch).bytes).send(outgoing) && isWritable;
    }
    return isWritable;
  },
};

/** Returns the header of the oldest request. */
function earliestHeader(renewals: readonly Renewal[]): HeaderField {
  return renewals.reduce((first, each) => (each.header.revision < first.header.revision ? each : first)).header;
}
