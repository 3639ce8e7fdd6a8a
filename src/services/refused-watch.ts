/**
 * A watch stream without valid credentials. As in etcd, the stream stays open and each watcher is refused in a response: jetcd logs in
 * again after such a response, but closes its watcher for good after an error status. The stream has no access to keys or events.
 */
import { type ErrorName, goErrorText, rpcError } from '../wire/errors.ts';
import { wire } from '../wire/messages.ts';
import type { Incoming, Outgoing } from '../wire/transport.ts';
import { Headers } from './header.ts';
import type { Member } from './member.ts';

export function refuseWatchers(member: Member, error: ErrorName, incoming: Incoming, outgoing: Outgoing): void {
  const headers = new Headers(member);
  const refusal = { watchId: -1, created: true, canceled: true, cancelReason: goErrorText(error) };
  const message = (bytes: Uint8Array): void => {
    if (wire.WatchRequest.decode(bytes).requestUnion === 'createRequest') {
      if (member.state.permits.enabled)
        outgoing.write(wire.WatchResponse.encode({ header: headers.now(), ...refusal }));
      else outgoing.fail(rpcError('usersChanged'));
    }
    // An unauthenticated client gets one request per event loop iteration, and only while it reads its responses.
    incoming.pause();
    void outgoing.whenWritable().then(() => setImmediate(() => incoming.resume()));
  };
  incoming.listen({ message, end: () => {} });
}
