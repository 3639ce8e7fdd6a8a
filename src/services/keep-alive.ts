/** etcd's keep-alive stream (LeaseKeepAlive): one lease a message, whole seconds. */
import { keepAliveResponses, readKeepAlive } from '../wire/keep-alive-codec.ts';
import { wire } from '../wire/messages.ts';
import type { KeepAliveMessages } from './keep-alive-stream.ts';
import { wholeSeconds } from './lease-wire.ts';

const byProtobufjs = (request: Uint8Array) => wire.LeaseKeepAliveRequest.decode(request).ID;

export const keepAlives: KeepAliveMessages = {
  read: (bytes, from, to, taker) => readKeepAlive(bytes, from, to, taker, byProtobufjs),
  ttlOf: wholeSeconds,
  responses: (renewals) => [keepAliveResponses(renewals)],
};
