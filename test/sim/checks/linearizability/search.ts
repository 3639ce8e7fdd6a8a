/**
 * Checks linearizability (K1) with the Wing and Gong algorithm and Lowe's memoization, as Porcupine does. It relies on
 * neither revisions nor the log order. Independent components are searched separately. Exceeding the step limit counts
 * as a failure.
 */
import type { LeaseId } from '../../../../src/core/store/commands/command.ts';
import type { Outcome } from '../../../../src/core/store/commands/outcome.ts';
import type { CallRecord } from '../../history.ts';
import { show } from '../equal.ts';
import { fail } from '../fail.ts';
import { partitionOps } from './components.ts';
import { emptyState, type LinearOp, type LinearResponse, type LinearState, stateKey, step } from './model.ts';

/** A lease expiry. It took effect between the earliest time that L1 allows and its first application. */
export interface Expiry {
  readonly id: LeaseId;
  readonly grantedBy: number;
  readonly fromMs: number;
  readonly toMs: number;
  readonly hint: number;
}

/** What the log reveals about a call. */
export interface CallKnowledge {
  /** When a call without a response took effect, or undefined if that is unknown. */
  readonly happenedMs: number | 'never' | undefined;
  /** The outcome in the log, if known. */
  readonly outcome?: Outcome | undefined;
  readonly hint: number;
}

/** Converts calls and expiries to operations. Calls that definitely had no effect are omitted. */
export function linearOps(
  calls: readonly CallRecord[],
  expiries: readonly Expiry[],
  lookUp: (call: CallRecord) => CallKnowledge,
): LinearOp[] {
  const ops: LinearOp[] = [];
  for (const record of calls) {
    const { call, number, outcome, sentMs, endedMs } = record;
    if (outcome === 'notDone' || (call.type === 'range' && call.serializable)) continue;
    const response = toResponse(record);
    const { happenedMs, outcome: loggedOutcome, hint } = lookUp(record);
    if (response !== undefined) {
      ops.push({ number, fromMs: sentMs, toMs: endedMs as number, hint, action: { type: 'call', call, response } });
    } else if (call.type === 'command' && happenedMs !== 'never') {
      const toMs = happenedMs ?? Number.POSITIVE_INFINITY;
      const loggedResponse: LinearResponse | undefined =
        loggedOutcome === undefined ? undefined : { type: 'outcome', outcome: loggedOutcome };
      ops.push({ number, fromMs: sentMs, toMs, hint, action: { type: 'call', call, response: loggedResponse } });
    }
  }
  expiries.forEach(({ id, grantedBy, fromMs, toMs, hint }, i) => {
    ops.push({ number: -1 - i, fromMs, toMs, hint, action: { type: 'expire', id, incarnation: grantedBy } });
  });
  return ops;
}

/** Throws unless every component is linearizable. `stepsMax` applies per component. */
export function checkLinearizable(ops: readonly LinearOp[], stepsMax = 1_000_000): void {
  for (const component of partitionOps(ops)) search(component, stepsMax);
}

// ── the search ──

/** A call or a return, in a doubly linked list in the order of time. */
interface Event {
  readonly op: LinearOp;
  /** The matching return if this is a call, or else undefined. */
  readonly ret: Event | undefined;
  /** The operation's index in call order. */
  readonly index: number;
  next: Event | undefined;
  previous: Event | undefined;
}

/** A backtracking frame: a state and the operations that may come next, most likely first. */
interface Frame {
  readonly state: LinearState;
  readonly candidates: readonly Event[];
  next: number;
  /** The candidate being tried. */
  taken: Event | undefined;
}

function search(ops: readonly LinearOp[], stepsMax: number): void {
  const head = linkEvents(ops);
  const done = new Uint8Array(ops.length);
  const visited = new Set<string>();
  let steps = 0;
  let furthest: LinearOp | undefined;
  const frames: Frame[] = [createFrame(head, emptyState)];
  while (head.next !== undefined) {
    const frame = frames.at(-1);
    if (frame === undefined) fail('K1', `no order of calls explains ${describe(furthest)}`);
    if (frame.taken !== undefined) {
      // Backtrack.
      unlift(frame.taken);
      done[frame.taken.index] = 0;
      frame.taken = undefined;
    }
    const call = frame.candidates[frame.next++];
    if (call === undefined) {
      const late = firstReturn(head);
      if (furthest === undefined || (late !== undefined && late.toMs > furthest.toMs)) furthest = late;
      frames.pop();
      continue;
    }
    if (++steps > stepsMax) {
      fail(
        'K1-undecided',
        `the search over ${ops.length} calls was aborted after ${stepsMax} steps; stuck at ${describe(furthest)}`,
      );
    }
    const after = step(frame.state, call.op.number, call.op.action);
    if (after === undefined) continue;
    done[call.index] = 1;
    if (after !== frame.state) {
      const key = `${encodeDoneSet(done)}|${stateKey(after)}`;
      if (visited.has(key)) {
        done[call.index] = 0;
        continue;
      }
      visited.add(key);
    }
    // An operation that is valid here and changes nothing never needs to be tried at a later point.
    else if (hasResponse(call.op)) frame.next = frame.candidates.length;
    frame.taken = call;
    lift(call);
    frames.push(createFrame(head, after));
  }
}

/**
 * Any operation called before the first pending return may come next. Read-only operations go first, and the rest by
 * hint.
 */
function createFrame(head: { readonly next: Event | undefined }, state: LinearState): Frame {
  const candidates: Event[] = [];
  for (let at = head.next; at?.ret !== undefined; at = at.next) candidates.push(at);
  const readOnly = candidates.find(({ op }) => hasResponse(op) && step(state, op.number, op.action) === state);
  if (readOnly !== undefined) return { state, candidates: [readOnly], next: 0, taken: undefined };
  candidates.sort((a, b) => a.op.hint - b.op.hint || a.index - b.index);
  return { state, candidates, next: 0, taken: undefined };
}

function hasResponse({ action }: LinearOp): boolean {
  return action.type === 'call' && action.response !== undefined;
}

function firstReturn(head: { readonly next: Event | undefined }): LinearOp | undefined {
  let at = head.next;
  while (at?.ret !== undefined) at = at.next;
  return at?.op;
}

/** At equal times, calls sort before returns so that the operations overlap. */
function linkEvents(ops: readonly LinearOp[]): { next: Event | undefined } {
  const sorted = ops.toSorted((a, b) => a.fromMs - b.fromMs);
  const events: { readonly atMs: number; readonly event: Event }[] = [];
  sorted.forEach((op, index) => {
    const ret: Event = { op, ret: undefined, index, next: undefined, previous: undefined };
    events.push(
      { atMs: op.fromMs, event: { op, ret, index, next: undefined, previous: undefined } },
      { atMs: op.toMs, event: ret },
    );
  });
  events.sort((a, b) => a.atMs - b.atMs || Number(a.event.ret === undefined) - Number(b.event.ret === undefined));
  const head: Event = {
    op: undefined as unknown as LinearOp,
    ret: undefined,
    index: -1,
    next: undefined,
    previous: undefined,
  };
  let tail = head;
  for (const { event } of events) {
    tail.next = event;
    event.previous = tail;
    tail = event;
  }
  return head;
}

function lift(call: Event): void {
  for (const event of [call, call.ret as Event]) {
    (event.previous as Event).next = event.next;
    if (event.next !== undefined) event.next.previous = event.previous;
  }
}

function unlift(call: Event): void {
  for (const event of [call.ret as Event, call]) {
    (event.previous as Event).next = event;
    if (event.next !== undefined) event.next.previous = event;
  }
}

/** Encodes the set of linearized operations as a prefix length plus the remaining indexes. */
function encodeDoneSet(done: Uint8Array): string {
  let first = 0;
  while (done[first] === 1) first++;
  let text = `${first}`;
  for (let at = done.indexOf(1, first); at >= 0; at = done.indexOf(1, at + 1)) text += `,${at}`;
  return text;
}

function toResponse({ result }: CallRecord): LinearResponse | undefined {
  if (result?.type === 'outcome') return result;
  if (result?.type === 'range') return result;
  return result?.type === 'lease' ? { type: result.response.type } : undefined;
}

function describe(op: LinearOp | undefined): string {
  if (op === undefined) return 'anything';
  const { action, number, fromMs, toMs } = op;
  const what =
    action.type === 'expire'
      ? `the expiry of lease ${action.id}`
      : `#${number} ${show(action.call)}, which returned ${show(action.response)}`;
  return `${what}, from ${fromMs} to ${toMs}`;
}
