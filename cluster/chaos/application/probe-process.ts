/**
 * The probe, which `NODE_OPTIONS` loads into each Node.js process of a copy. The cluster cannot tell whether a holder
 * has learned of its lock or has begun to release it, so the probe reports that from the client's diagnostics channels.
 * It also reports the pause points of each hold (probe-points.ts), and blocks its process where the test wants a fault.
 */
import { AsyncLocalStorage } from 'node:async_hooks';
import { subscribe } from 'node:diagnostics_channel';
import type {
  ElectionTraceMessage,
  JobTraceMessage,
  LockHoldMessage,
  LockTraceMessage,
  PartitionTraceMessage,
} from '../../../src/client/diagnostics.ts';
import { patternOf } from './names.ts';
import { holdEnd, type ProbedHold, type ProbedPoint, ProbeFiles, probeVariable } from './probe-files.ts';
import { type Point, watchPoints } from './probe-points.ts';
import { TimeBudget } from './time-budget.ts';

interface Hold {
  readonly token: bigint;
  readonly name: string;
  readonly kind: string;
  readonly sinceMs: number;
  /** The IDs of the points that it has reached. */
  readonly points: Set<string>;
}

/** Code that runs within the hold with this token. It has none while a lock is being requested. */
interface Scope {
  token: bigint | undefined;
}

const waitMsMax = 500;
/** The holds of one kind wait at one point at most this often. */
const waitIntervalMs = 250;
const wantedAgeMsMax = 10;
const scopesMax = 16;
const rememberedMax = 10_000;

const { [probeVariable]: directory = '', LEASEHOLD_INSTANCE: instance } = process.env;
const files = new ProbeFiles(directory);
const copy = Number(instance);
const holds = new Map<bigint, Hold>();
/** Innermost last. */
const scopes = new AsyncLocalStorage<readonly Scope[]>();
const callers = new WeakMap<LockTraceMessage, Scope>();
/** By kind and point. */
const history = new Map<string, { isRepeated?: boolean; waitedAtMs?: number }>();
const waits = new TimeBudget(300);
let wanted = { ids: [] as readonly string[], readMs: 0 };
/** The token of a term that has begun in this turn of the event loop. */
let newTerm: bigint | undefined;
let watchPromises: (() => void) | undefined;

function begin(token: bigint, type: string, name: string): void {
  if (watchPromises !== undefined) files.write('flags', 'probed');
  watchPromises?.();
  watchPromises = undefined;
  const sinceMs = Date.now();
  holds.set(token, { token, name, kind: `${type} ${patternOf(name)}`, sinceMs, points: new Set() });
  files.write('held', token, { copy, sinceMs } satisfies ProbedHold);
  scopes.enterWith([{ token }]);
}

function end(token: bigint): void {
  const hold = holds.get(token);
  if (hold === undefined) return;
  waitIfWanted(hold, holdEnd);
  holds.delete(token);
  files.remove('held', token);
}

function findHold(): Hold | undefined {
  if (holds.size === 0) return undefined;
  const scope = scopes.getStore()?.findLast(({ token = 0n }) => holds.has(token));
  // The client does not call the body of a loop over `campaign`. That resumes in the turn in which the term begins.
  if (scope === undefined && newTerm !== undefined) scopes.enterWith([{ token: newTerm }]);
  return holds.get(scope?.token ?? newTerm ?? 0n);
}

function reach(hold: Hold, { id, ...call }: Point): void {
  const [past, isRepeated] = [recall(hold, id), hold.points.has(id)];
  const order = hold.points.size;
  if (order < rememberedMax) hold.points.add(id);
  if (past.isRepeated === undefined || (isRepeated && !past.isRepeated)) {
    past.isRepeated = isRepeated;
    const afterMs = Date.now() - hold.sinceMs;
    const point: ProbedPoint = { token: String(hold.token), id, ...call, order, afterMs, isRepeated };
    files.write('points', `${hold.token}-${id}-${isRepeated}`, point);
  }
  waitIfWanted(hold, id);
}

function recall({ kind }: Hold, id: string): { isRepeated?: boolean; waitedAtMs?: number } {
  const key = `${kind} ${id}`;
  const past = history.get(key) ?? {};
  if (history.size >= rememberedMax) history.clear();
  history.set(key, past);
  return past;
}

/** Blocks until the test has injected its fault, or has declined the lock. */
function waitIfWanted(hold: Hold, id: string): void {
  const startMs = performance.now();
  if (startMs - wanted.readMs > wantedAgeMsMax) wanted = { ids: files.read('flags', 'wanted') ?? [], readMs: startMs };
  // An ID that is followed by a lock's name asks for the very next holder of that lock, so no limit applies.
  const isNext = wanted.ids.some((each) => each.startsWith(`${id} `) && each.endsWith(hold.name));
  if (!isNext && (!wanted.ids.includes(id) || waits.isSpent)) return;
  const [past, { token }] = [recall(hold, id), hold];
  if (!isNext && startMs - (past.waitedAtMs ?? -waitIntervalMs) < waitIntervalMs) return;
  past.waitedAtMs = startMs;
  waits.spend(() => {
    files.write('waiting', token, id);
    const cell = new Int32Array(new SharedArrayBuffer(4));
    while (files.has('waiting', token) && files.has('flags', 'wanted') && performance.now() - startMs < waitMsMax) {
      Atomics.wait(cell, 0, 0, 1);
    }
    files.remove('waiting', token);
  });
}

function on<Message>(channel: string, listener: (message: Message) => void): void {
  subscribe(channel, (message) => listener(message as Message));
}

function followLocks(): void {
  on<LockTraceMessage>('tracing:leasehold:lock:start', (message) => {
    // No event has the token at the start of a hold. The client sets this field just before it runs the callback.
    let { tokens } = message;
    const set = (value: readonly bigint[]): void => {
      tokens = value;
      for (const [index, token] of value.entries()) begin(token, message.kind, message.names[index] ?? '');
    };
    Object.defineProperty(message, 'tokens', { get: () => tokens, set });
    // The caller continues in this scope. A call without a callback ends with the lock held, and the scope gets it.
    const caller: Scope = { token: undefined };
    const enclosing = scopes.getStore()?.filter(({ token }) => token === undefined || holds.has(token)) ?? [];
    callers.set(message, caller);
    scopes.enterWith([...enclosing.slice(0, scopesMax), caller]);
  });
  on<LockTraceMessage>('tracing:leasehold:lock:asyncStart', (message) => {
    const caller = callers.get(message);
    if (caller !== undefined) caller.token = message.tokens?.at(-1) ?? 0n;
  });
  on<LockHoldMessage>('leasehold:lock:hold', ({ token }) => end(token));
  on<PartitionTraceMessage>('tracing:leasehold:partition:start', ({ token }) => scopes.enterWith([{ token }]));
}

function followJobsAndElections(): void {
  for (const type of ['job', 'election']) {
    on<JobTraceMessage>(`tracing:leasehold:${type}:start`, ({ token, name }) => begin(token, type, name));
    on<ElectionTraceMessage>(`tracing:leasehold:${type}:asyncStart`, ({ token, loss }) => {
      if (loss !== undefined) files.write('lost', token, loss.code);
      end(token);
    });
  }
  on<ElectionTraceMessage>('tracing:leasehold:election:start', ({ token }) => {
    newTerm = token;
    process.nextTick(() => (newTerm = undefined));
  });
}

if (directory !== '') {
  watchPromises = watchPoints(findHold, reach);
  followLocks();
  followJobsAndElections();
}
