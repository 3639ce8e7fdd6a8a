/**
 * The two message formats of a keep-alive stream. etcd's LeaseKeepAlive has one lease per message and TTLs in whole
 * seconds. leasehold.v1.Lease/KeepAlive has many leases per message and TTLs in milliseconds.
 * Invariants: L2 (ended leases stay ended), L3 (only confirmed leaders expire leases).
 */

import { splitInt64 } from '../../../base/binary/protobuf.ts';
import { leasesPerKeepAliveMax } from '../../../base/limits.ts';
import type { HeaderField } from '../header.ts';
import { wholeSeconds } from '../wire/convert.ts';
import { rpcError } from '../wire/errors.ts';
import { toBigInt } from '../wire/int64.ts';
import {
  encodeKeepAliveBatch,
  encodeKeepAliveResponses,
  readKeepAlive,
  readKeepAliveBatch,
  trySendKeepAlive,
} from '../wire/keep-alive-codec.ts';
import { wire } from '../wire/messages.ts';
import type { KeepAliveFormat } from './keep-alive-stream.ts';
import type { Renewal } from './renewal.ts';

export const etcdKeepAliveFormat: KeepAliveFormat = {
  countLeases: () => 1,
  read: readKeepAlive,
  toWireTtl: wholeSeconds,
  send: (renewals, outgoing) =>
    (renewals.length === 1 && trySendKeepAlive(renewals[0] as Renewal, outgoing)) ||
    encodeKeepAliveResponses(renewals).send(outgoing),
};

export const batchKeepAliveFormat: KeepAliveFormat = {
  // Each varint ends with a byte below 0x80.
  countLeases: (bytes, from, to) => {
    let count = 0;
    for (let at = from; at < to && count < leasesPerKeepAliveMax; at++) if ((bytes[at] as number) < 0x80) count++;
    return Math.max(1, count);
  },
  read: (bytes, from, to, sink) => {
    const request = bytes.subarray(from, to);
    if (readKeepAliveBatch(request, leasesPerKeepAliveMax, sink)) return;
    const { ids } = wire.KeepAliveRequest.decode(request);
    if (ids.length > leasesPerKeepAliveMax) throw rpcError('tooManyKeepAlives');
    for (const id of ids) {
      const { hi, lo } = splitInt64(toBigInt(id));
      sink.onLeaseId(hi, lo);
    }
  },
  toWireTtl: (ttlMs) => ttlMs,
  send: (renewals, outgoing) => {
    let isWritable = true;
    for (let from = 0; from < renewals.length; from += leasesPerKeepAliveMax) {
      const batch = renewals.slice(from, from + leasesPerKeepAliveMax);
      isWritable = encodeKeepAliveBatch(batch, earliestHeader(batch).bytes).send(outgoing) && isWritable;
    }
    return isWritable;
  },
};

/** Returns the oldest request's header, so that no response confirms a lease at a revision after its revocation. */
function earliestHeader(renewals: readonly Renewal[]): HeaderField {
  return renewals.reduce((first, each) => (each.header.revision < first.header.revision ? each : first)).header;
}
