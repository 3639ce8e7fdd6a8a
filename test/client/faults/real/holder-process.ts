/**
 * Competes for locks in real time and reports its state on standard output. Its argument is `HolderOptions` as JSON. It
 * exits when its standard input closes.
 */
import { connect } from 'node:net';
import { Client, type Held } from '../../../../src/client/client.ts';
import { LeaseError } from '../../../../src/client/errors.ts';
import { type HolderEvent, monotonicMs } from './records.ts';

export interface HolderOptions {
  readonly endpoints: readonly string[];
  readonly locks: readonly string[];
  readonly ttlMs: number;
  readonly storePort: number;
  /** Never checks the lock, and keeps writing for as long as it planned. */
  readonly naive: boolean;
}

/** The interval of pause detection. A much longer gap means that the process was paused. */
const tickMs = 10;
const pauseMsMin = 30;

const { endpoints, locks, ttlMs, storePort, naive } = JSON.parse(process.argv[2] ?? '{}') as HolderOptions;
const client = new Client({ endpoints });
const store = connect(storePort, '127.0.0.1');
const stop = new AbortController();
const holds = new Map<Held, string>();
const report = (line: HolderEvent): void => void process.stdout.write(`${JSON.stringify(line)}\n`);
const pause = (ms: number): Promise<void> => new Promise((resolve) => setTimeout(resolve, ms));

let lastCheckMs = monotonicMs();
/** Reports a pause. It must be called before the process does anything else after one. */
function detectPause(): void {
  const fromMs = lastCheckMs;
  lastCheckMs = monotonicMs();
  if (lastCheckMs - fromMs < pauseMsMin) return;
  const checks = [...holds].map(([held, lock]) => ({ lock, token: `${held.token}`, held: held.held() }));
  report({ type: 'paused', fromMs, toMs: lastCheckMs, checks });
}
setInterval(detectPause, tickMs);

async function compete(lock: string): Promise<void> {
  while (!stop.signal.aborted) {
    try {
      await hold(lock);
    } catch (error) {
      if (!(error instanceof LeaseError) || error.code === 'internal') throw error;
      await pause(50 + 100 * Math.random());
    }
  }
}

async function hold(lock: string): Promise<void> {
  const held = await client.lock(lock, { ttl: ttlMs, signal: stop.signal });
  const token = `${held.token}`;
  report({ type: 'held', lock, token, atMs: monotonicMs() });
  holds.set(held, lock);
  // A naive holder ignores the signal.
  const lost = (): void => report({ type: 'ended', lock, token, atMs: monotonicMs(), reason: 'lost' });
  if (held.signal.aborted) lost();
  else if (!naive) held.signal.addEventListener('abort', lost, { once: true });
  const untilMs = monotonicMs() + ttlMs * (0.5 + 2 * Math.random());
  while (monotonicMs() < untilMs && !stop.signal.aborted) {
    detectPause();
    const atMs = monotonicMs();
    if (!naive && !held.held()) break;
    store.write(`${lock} ${token} ${atMs}\n`);
    report({ type: 'write', lock, token, atMs });
    await pause(20 + 60 * Math.random());
  }
  holds.delete(held);
  held.signal.removeEventListener('abort', lost);
  report({ type: 'ended', lock, token, atMs: monotonicMs(), reason: held.held() ? 'done' : 'lost' });
  await held.release();
}

process.stdin.resume().on('end', () => {
  stop.abort();
  void client.close().then(() => process.exit(0));
});
process.on('unhandledRejection', (error) => {
  process.stderr.write(`${error instanceof Error ? error.stack : String(error)}\n`);
  process.exit(1);
});
for (const lock of locks) void compete(lock);
