/**
 * Fetches another member's status for the `Look` RPC, leasehold's overview of the cluster. It uses a separate connection, because the
 * message link may have megabytes queued. The payload is opaque at this layer.
 */
import { setMaxListeners } from 'node:events';
import type { Channel } from './channel.ts';
import { type Dialer, dial } from './dial.ts';
import type { PeerEndpoints } from './endpoints.ts';

/** Short, because the request is interactive. */
const timeoutMs = 1_000;

/** Returns undefined if the member does not respond in time. */
export async function fetchPeerStatus(
  dialer: Dialer,
  peer: PeerEndpoints,
  stop: AbortSignal,
): Promise<Uint8Array | undefined> {
  // On Node 20, `AbortSignal.any` leaks memory in `stop`, and lets a timeout signal be collected before it fires.
  const controller = new AbortController();
  const abort = (): void => controller.abort();
  // The dial may wait for a local disk write, which cannot be aborted.
  const aborted = new Promise<undefined>((resolve) =>
    controller.signal.addEventListener('abort', () => resolve(undefined)),
  );
  const timer = setTimeout(abort, timeoutMs);
  // There may be any number of concurrent requests.
  setMaxListeners(0, stop);
  stop.addEventListener('abort', abort);
  if (stop.aborted) abort();
  try {
    return await Promise.race([requestStatus(dialer, peer, controller.signal), aborted]);
  } finally {
    clearTimeout(timer);
    stop.removeEventListener('abort', abort);
  }
}

async function requestStatus(
  dialer: Dialer,
  peer: PeerEndpoints,
  signal: AbortSignal,
): Promise<Uint8Array | undefined> {
  const result = await dial(dialer, peer, 'look', signal);
  if (result.type !== 'open') return undefined;
  const { channel } = result;
  const abort = (): void => channel.end('request timed out');
  signal.addEventListener('abort', abort, { once: true });
  if (signal.aborted) abort();
  const frame = await channel.read();
  signal.removeEventListener('abort', abort);
  channel.end('status received');
  return frame?.type === 'report' ? Uint8Array.from(frame.body) : undefined;
}

export async function sendStatus(channel: Channel, status: Promise<Uint8Array>, { timings }: Dialer): Promise<void> {
  const content = await status;
  channel.write('report', (writer) => writer.raw(content));
  channel.finish('answered', timings.closeMs);
}
