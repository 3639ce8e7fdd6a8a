/**
 * What a member tells of itself, asked by another one for people who look. A connection of its own, as messages may wait behind megabytes.
 * Knows no content: `services/look.ts` writes and reads it.
 */
import { setMaxListeners } from 'node:events';
import type { Channel } from './channel.ts';
import { type Dialer, dial } from './dial.ts';
import type { Place } from './place.ts';

/** People wait for it. */
const answerMsMax = 1_000;

/** Undefined if the member does not answer soon. */
export async function lookAt(dialer: Dialer, place: Place, stop: AbortSignal): Promise<Uint8Array | undefined> {
  // On Node 20 `AbortSignal.any` leaves something in `stop` for ever, and lets a timeout be collected before it fires.
  const over = new AbortController();
  const end = (): void => over.abort();
  // The dial may wait for this member's disk, which no signal ends.
  const givenUp = new Promise<undefined>((resolve) => over.signal.addEventListener('abort', () => resolve(undefined)));
  const timer = setTimeout(end, answerMsMax);
  // Any number of people may look at once.
  setMaxListeners(0, stop);
  stop.addEventListener('abort', end);
  if (stop.aborted) end();
  try {
    return await Promise.race([ask(dialer, place, over.signal), givenUp]);
  } finally {
    clearTimeout(timer);
    stop.removeEventListener('abort', end);
  }
}

async function ask(dialer: Dialer, place: Place, signal: AbortSignal): Promise<Uint8Array | undefined> {
  const dialed = await dial(dialer, place, 'look', signal);
  if (dialed.type !== 'open') return undefined;
  const { channel } = dialed;
  const end = (): void => channel.end('no answer in time');
  signal.addEventListener('abort', end, { once: true });
  if (signal.aborted) end();
  const frame = await channel.read();
  signal.removeEventListener('abort', end);
  channel.end('looked');
  return frame?.type === 'report' ? Uint8Array.from(frame.body) : undefined;
}

/** The answer of the member that is looked at. */
export async function report(channel: Channel, telling: Promise<Uint8Array>, { timings }: Dialer): Promise<void> {
  const content = await telling;
  channel.write('report', (writer) => writer.raw(content));
  channel.finish('answered', timings.closeMs);
}
