/**
 * Fetches the cluster id and member list for a newly added member that has no data directory yet. It knows neither the
 * cluster's id nor its own, so there is no handshake. The peer responds only after a quorum has confirmed that its
 * member list is current.
 */

import { onAbort } from './abort.ts';
import { Channel } from './channel.ts';
import { connectTo, type DialOptions } from './connect.ts';
import { anonymousHello, writeHello } from './handshake/hello.ts';
import { readRejection } from './handshake/rejection.ts';
import { ByteReader } from './wire/byte-reader.ts';

/** `members` is the member list, encoded as in the Raft log's configuration entries. */
export interface JoinResponse {
  readonly clusterId: bigint;
  readonly members: Uint8Array;
}

export const noQuorumText = 'no quorum answers, or none yet';

/** Sends the request to one peer URL. Returns an error text on failure; network errors are never thrown. */
export async function requestJoin(
  url: string,
  { timings, tls }: DialOptions,
  signal: AbortSignal,
): Promise<JoinResponse | string> {
  const socket = await connectTo({ url, tls, timeoutMs: timings.connectMs }, signal);
  if (typeof socket === 'string') return socket;
  const channel = new Channel(socket);
  const timer = setTimeout(() => channel.destroy('request timed out'), timings.handshakeMs);
  const removeListener = onAbort(signal, () => channel.destroy('stopped'));
  try {
    channel.write('hello', (writer) => writeHello(writer, anonymousHello('join')));
    // A long member list can exceed the size limit of handshake frames.
    channel.establish(timings);
    const frame = await channel.read();
    if (frame === undefined) return channel.closeReason ?? 'closed';
    if (frame.type === 'refusal') return readRejection(frame.body)?.text ?? 'refused';
    if (frame.type !== 'joinAnswer') return `unexpected ${frame.type} frame`;
    const reader = new ByteReader(frame.body);
    const response = { clusterId: reader.u64(), members: Uint8Array.from(reader.bytes()) };
    return reader.ok ? response : 'malformed response';
  } finally {
    clearTimeout(timer);
    removeListener();
    channel.destroy('request finished');
  }
}
