/** The messages between a client's own thread and the worker thread of `maxBlocked` (docs/decisions/0077). */
import { type MessagePort, receiveMessageOnPort } from 'node:worker_threads';
import type { Instant } from '../../clock.ts';
import type { HeldKey, KeyDeletion } from '../../watch/deletion.ts';

/** A grant or renewal that a member has acknowledged. */
export interface Confirmation {
  /** Identifies the lease. Unlike its ID, which may be granted again, a serial is used only once. */
  readonly serial: number;
  readonly sent: Instant;
  readonly ttlMs: number;
}

/** `untilMs`: the thread renews until this monotonic time, unless a later message extends it. */
export type ToWorker =
  | ({ readonly type: 'keep'; readonly id: bigint; readonly untilMs: number } & Confirmation)
  | { readonly type: 'drop'; readonly serial: number }
  | { readonly type: 'watch'; readonly serial: number; readonly held: HeldKey }
  | { readonly type: 'unwatch'; readonly serial: number }
  | { readonly type: 'heartbeat'; readonly untilMs: number };

export type FromWorker =
  | ({ readonly type: 'renewed' } & Confirmation)
  | { readonly type: 'notFound'; readonly serial: number; readonly reason: 'expired' | 'revoked' }
  | { readonly type: 'deleted'; readonly serial: number; readonly deletion: KeyDeletion }
  | { readonly type: 'failed'; readonly reason: string };

/** One end of the connection. Sending and taking work while either event loop is blocked. */
export interface Port<Incoming, Outgoing> {
  send(message: Outgoing): void;
  /** Removes and returns the messages that have arrived, in order. */
  take(): readonly Incoming[];
  /** The event loop calls `listener` when there are messages to take. */
  listen(listener: () => void): void;
}

export function wrapPort<Incoming, Outgoing>(port: MessagePort): Port<Incoming, Outgoing> {
  const arrived: Incoming[] = [];
  return {
    send: (message) => port.postMessage(message),
    take() {
      for (let next = receiveMessageOnPort(port); next !== undefined; next = receiveMessageOnPort(port)) {
        arrived.push(next.message);
      }
      return arrived.splice(0);
    },
    listen(listener) {
      port.on('message', (message: Incoming) => {
        arrived.push(message);
        listener();
      });
    },
  };
}
