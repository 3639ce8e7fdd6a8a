/**
 * The probe, which `NODE_OPTIONS` loads into each Node.js process of a copy. The cluster cannot tell whether a holder
 * has learned of its lock or has begun to release it, so the probe reports that from the client's diagnostics channels.
 * While the test looks for a holder, the probe also blocks its process in the middle of a hold that is too short to
 * be hit from outside.
 */
import { subscribe } from 'node:diagnostics_channel';
import type {
  ElectionTraceMessage,
  JobTraceMessage,
  LockHoldMessage,
  LockTraceMessage,
} from '../../../src/client/diagnostics.ts';
import { patternOf } from './names.ts';
import { type ProbedHold, ProbeFiles, probeVariable } from './probe-files.ts';

interface Hold {
  readonly kind: string;
  readonly startMs: number;
  /** It is short, and has not waited for a fault yet. */
  shouldWait: boolean;
  /** Its end is a poor time for a fault, and is used only if no better time is known. */
  mayWaitAtEnd: boolean;
}

const shortMsMax = 50;
const readyMsMax = 1_000;
const waitMsMax = 500;
/** The holds of one kind wait at most this often, and all together for at most `waitedMsMax` of each second. */
const waitIntervalMs = 250;
const waitedMsMax = 300;
const kindsMax = 1_000;

const { [probeVariable]: directory = '', LEASEHOLD_INSTANCE: instance } = process.env;
const files = new ProbeFiles(directory);
const copy = Number(instance);
const holds = new Map<bigint, Hold>();
/** For each kind, the length of its last hold, and when one last waited. */
const history = new Map<string, { heldMs?: number; waitedAtMs?: number }>();
const budget = { sinceMs: 0, waitedMs: 0 };

function begin(token: bigint, type: string, name: string): void {
  const kind = `${type} ${patternOf(name)}`;
  if (history.size === 0) files.write('flags', 'probed');
  if (history.size >= kindsMax) history.clear();
  if (!history.has(kind)) history.set(kind, {});
  const { heldMs } = history.get(kind) ?? {};
  // A random time in the middle of the hold, which is likely to be between a read and a write.
  const delayMs = heldMs === undefined ? 1 : Math.min(readyMsMax, heldMs * (0.2 + 0.6 * Math.random()));
  const shouldWait = (heldMs ?? 0) < shortMsMax && files.has('flags', 'aiming');
  const hold = { kind, startMs: performance.now(), shouldWait, mayWaitAtEnd: true };
  holds.set(token, hold);
  const readyMs = Date.now() + ((heldMs ?? 0) < shortMsMax ? shortMsMax : delayMs);
  files.write('held', token, { copy, readyMs } satisfies ProbedHold);
  // Timers are too coarse for a hold of a millisecond.
  const poll = (): void => {
    if (!holds.has(token) || !hold.shouldWait) return;
    hold.mayWaitAtEnd = heldMs === undefined;
    if (performance.now() - hold.startMs >= delayMs) waitForFault(token, hold);
    else setImmediate(poll);
  };
  if (shouldWait) setImmediate(poll);
}

function end(token: bigint): void {
  const hold = holds.get(token);
  if (hold === undefined) return;
  const past = history.get(hold.kind) ?? {};
  // Waits and faults lengthen a hold. So one with a wait does not count, and the estimate at most doubles.
  const hasWaited = (past.waitedAtMs ?? -1) >= hold.startMs;
  if (!hasWaited) past.heldMs = Math.min(performance.now() - hold.startMs, 2 * (past.heldMs ?? readyMsMax));
  if (hold.shouldWait && hold.mayWaitAtEnd) waitForFault(token, hold);
  holds.delete(token);
  files.remove('held', token);
}

/** Blocks until the test has injected its fault, or has declined the lock. */
function waitForFault(token: bigint, hold: Hold): void {
  hold.shouldWait = false;
  const [startMs, past] = [performance.now(), history.get(hold.kind) ?? {}];
  if (startMs - budget.sinceMs > 1_000) [budget.sinceMs, budget.waitedMs] = [startMs, 0];
  if (budget.waitedMs > waitedMsMax || startMs - (past.waitedAtMs ?? -waitIntervalMs) < waitIntervalMs) return;
  past.waitedAtMs = startMs;
  files.write('waiting', token);
  const cell = new Int32Array(new SharedArrayBuffer(4));
  while (files.has('waiting', token) && files.has('flags', 'aiming') && performance.now() - startMs < waitMsMax) {
    Atomics.wait(cell, 0, 0, 1);
  }
  files.remove('waiting', token);
  budget.waitedMs += performance.now() - startMs;
}

function on<Message>(channel: string, listener: (message: Message) => void): void {
  subscribe(channel, (message) => listener(message as Message));
}

if (directory !== '') {
  // No event has the token at the start of a hold. The client sets this field just before it runs the callback.
  on<LockTraceMessage>('tracing:leasehold:lock:start', (message) => {
    let { tokens } = message;
    const set = (value: readonly bigint[]): void => {
      tokens = value;
      for (const [index, token] of value.entries()) begin(token, message.kind, message.names[index] ?? '');
    };
    Object.defineProperty(message, 'tokens', { get: () => tokens, set });
  });
  on<LockHoldMessage>('leasehold:lock:hold', ({ token }) => end(token));
  for (const type of ['job', 'election']) {
    on<JobTraceMessage>(`tracing:leasehold:${type}:start`, ({ token, name }) => begin(token, type, name));
    on<ElectionTraceMessage>(`tracing:leasehold:${type}:asyncStart`, ({ token, loss }) => {
      if (loss !== undefined) files.write('lost', token, loss.code);
      end(token);
    });
  }
}
