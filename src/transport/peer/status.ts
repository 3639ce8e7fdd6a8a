/**
 * Fetches another member's status for the `Look` RPC, leasehold's overview of the cluster. It uses a separate
 * connection, because the connection for Raft messages may have megabytes queued. The status arrives in a `report`
 * frame, and is opaque at this layer.
 */
import { once, setMaxListeners } from 'node:events';
import { onAbort } from './abort.ts';
import { dial, type PeerContext } from './dial.ts';
import type { PeerEndpoints } from './endpoints.ts';

/** Short, because the request is interactive. */
const timeoutMs = 1_000;

/** Returns undefined if the member does not respond in time. */
export async function fetchPeerStatus(
  context: PeerContext,
  peer: PeerEndpoints,
  stop: AbortSignal,
): Promise<Uint8Array | undefined> {
  // With `AbortSignal.any`, the listeners of a finished request would stay until the timeout.
  const controller = new AbortController();
  const abort = (): void => controller.abort();
  // The dial may wait for a local disk write, which cannot be aborted.
  const aborted = once(controller.signal, 'abort').then(() => undefined);
  const timer = setTimeout(abort, timeoutMs);
  // There may be any number of concurrent requests.
  setMaxListeners(0, stop);
  const removeListener = onAbort(stop, abort);
  try {
    return await Promise.race([requestStatus(context, peer, controller.signal), aborted]);
  } finally {
    clearTimeout(timer);
    removeListener();
  }
}

async function requestStatus(
  context: PeerContext,
  peer: PeerEndpoints,
  signal: AbortSignal,
): Promise<Uint8Array | undefined> {
  const result = await dial(context, peer, 'look', signal);
  if (result.type !== 'open') return undefined;
  const { channel } = result;
  onAbort(signal, () => channel.destroy('request timed out'));
  const frame = await channel.read();
  channel.destroy('status received');
  return frame?.type === 'report' ? Uint8Array.from(frame.body) : undefined;
}
