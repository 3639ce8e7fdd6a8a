/**
 * Serves a watch stream without valid credentials. As in etcd, the stream stays open and each watcher is rejected in a response: jetcd logs
 * in again after such a response, but closes its watcher permanently after an error status. The stream has no access to keys or events.
 */

import type { Api } from '../method.ts';
import { type ErrorName, goErrorText, rpcError } from '../wire/errors.ts';
import { wire } from '../wire/messages.ts';
import type { Incoming, Outgoing } from '../wire/transport.ts';

export function rejectWatchers(api: Api, error: ErrorName, incoming: Incoming, outgoing: Outgoing): void {
  const rejection = { watchId: -1, created: true, canceled: true, cancelReason: goErrorText(error) };
  const message = (bytes: Uint8Array): void => {
    if (wire.WatchRequest.decode(bytes).requestUnion === 'createRequest') {
      if (api.member.state.authorizer.enabled)
        outgoing.write(wire.WatchResponse.encode({ header: api.headers.now(), ...rejection }));
      else outgoing.fail(rpcError('usersChanged'));
    }
    // An unauthenticated client gets one request per event loop iteration, and only while it reads its responses.
    incoming.pause();
    void outgoing.whenWritable().then(() => setImmediate(() => incoming.resume()));
  };
  incoming.listen({ message, end: () => {} });
}
