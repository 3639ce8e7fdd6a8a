/** etcd's keep-alive stream (LeaseKeepAlive): one lease a message, whole seconds. */
import { keepAliveResponses, readKeepAlive, trySendKeepAlive } from '../wire/keep-alive-codec.ts';
import { wire } from '../wire/messages.ts';
import type { KeepAliveMessages, Renewal } from './keep-alive-stream.ts';
import { wholeSeconds } from './lease-wire.ts';

const byProtobufjs = (request: Uint8Array) => wire.LeaseKeepAliveRequest.decode(request).ID;

export const keepAlives: KeepAliveMessages = {
  countIn: () => 1,
  read: (bytes, from, to, taker) => readKeepAlive(bytes, from, to, taker, byProtobufjs),
  ttlOf: wholeSeconds,
  send: (renewals, outgoing) =>
    (renewals.length === 1 && trySendKeepAlive(renewals[0] as Renewal, outgoing)) ||
    keepAliveResponses(renewals).send(outgoing),
};
