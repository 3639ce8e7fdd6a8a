/**
 * Builds handwritten histories to test the checkers themselves. Requests, responses and log entries are fed to the
 * checks in time order, as in a simulation run. The state machine is the real one unless a case overrides parts of it.
 */

import type { Entry } from '../../../../src/core/raft/entry.ts';
import { StateMachine } from '../../../../src/core/state/state-machine.ts';
import { encodeCommand, packCommands } from '../../../../src/core/store/commands/codec.ts';
import type { Command, LeaseId } from '../../../../src/core/store/commands/command.ts';
import type { AppliedCommand, Outcome } from '../../../../src/core/store/commands/outcome.ts';
import type { EventView } from '../../../../src/core/store/mvcc/events.ts';
import { bytes, range } from '../../../core/state/support/commands.ts';
import type { CallRecord, CallResult, ClientCall, WatchRecord } from '../../history.ts';
import type { RunContext } from '../../observer.ts';
import { Incarnations } from '../lease/incarnations.ts';
import { LeaseChecks } from '../lease/lease-checks.ts';
import { checkHistory } from '../linearizability/history-checks.ts';
import { checkLinearizable, linearOps } from '../linearizability/search.ts';
import { StateChecks } from '../state-checks.ts';
import { WatchChecks } from '../watch-checks.ts';

export interface HistoryCase {
  readonly name: string;
  /** The invariant that the history violates, or `legal`. */
  readonly expected: string;
  readonly run: () => void;
}

type ClientCommand = Extract<ClientCall, { type: 'command' }>['command'];

const leader = 1n;
const context = { seed: 0n, members: [{ id: leader }], clocksInSpec: true } as unknown as RunContext;

export class Scenario {
  readonly machine = new StateMachine();
  readonly state = new StateChecks();
  readonly incarnations = new Incarnations();
  readonly leases = new LeaseChecks(this.incarnations, { electionTimeoutMs: 1_000, clocksInSpec: true });
  readonly watchChecks = new WatchChecks(this.state.model);
  readonly calls: CallRecord[] = [];
  term = 1;
  readonly #outcomes = new Map<number, Outcome>();
  #seq = 0;

  // ── clients ──

  send(call: ClientCall, sentMs: number): CallRecord {
    const record: CallRecord = {
      number: this.calls.length,
      client: this.calls.length,
      member: 0,
      call,
      sentMs,
      receivedMs: undefined,
      endedMs: undefined,
      outcome: 'open',
      result: undefined,
    };
    this.calls.push(record);
    this.leases.called(record);
    return record;
  }

  write(command: ClientCommand, sentMs: number, serverId = false): CallRecord {
    return this.send({ type: 'command', command, serverId }, sentMs);
  }

  /** Completes a call with `override`, or else with its outcome in the log. With neither, its outcome is unknown. */
  respond(record: CallRecord, endedMs: number, override?: CallResult): void {
    const outcome = this.#outcomes.get(record.number);
    const result = override ?? (outcome === undefined ? undefined : { type: 'outcome', outcome });
    record.result = result;
    record.endedMs = endedMs;
    const isRejected = result?.type === 'rangeRejected' || (result?.type === 'outcome' && !result.outcome.ok);
    if (result === undefined) record.outcome = 'unknown';
    else if (result.type === 'unavailable') record.outcome = 'notDone';
    else record.outcome = isRejected ? 'refused' : 'ok';
    this.leases.responded(record);
  }

  /** Ends a call with an unknown outcome. */
  lose(record: CallRecord, endedMs: number): void {
    record.outcome = 'unknown';
    record.endedMs = endedMs;
  }

  /** Sends a command, applies it and responds, one millisecond apart. */
  execute(command: ClientCommand, atMs: number): CallRecord {
    const record = this.write(command, atMs);
    this.log(atMs + 1, record);
    this.respond(record, atMs + 2);
    return record;
  }

  /** Records a read of one key, served at `revision`. 0 means the current revision. */
  read(key: string, sentMs: number, endedMs: number, revision = 0, serializable = false): void {
    const record = this.send({ type: 'range', range: range(key), serializable }, sentMs);
    this.respond(record, endedMs, this.readResult(key, revision));
  }

  /** Returns the result of reading a key at `revision`. */
  readResult(key: string, revision = 0): Extract<CallResult, { type: 'range' }> {
    const result = this.machine.range(range(key, '', { revision }));
    if (result.type === 'rejected') throw new Error(`the scenario cannot read revision ${revision}`);
    return { type: 'range', revision: revision === 0 ? this.machine.revision : revision, result };
  }

  keepAlive(id: LeaseId, sentMs: number, endedMs: number, ttlMs: number | 'gone'): void {
    const record = this.send({ type: 'keepAlive', id }, sentMs);
    this.respond(record, endedMs, leaseResult(ttlMs, typeof ttlMs === 'number' ? ttlMs : 0));
  }

  timeToLive(id: LeaseId, sentMs: number, endedMs: number, ttlMs: number, remainingMs: number): void {
    const record = this.send({ type: 'timeToLive', id }, sentMs);
    this.respond(record, endedMs, leaseResult(ttlMs, remainingMs));
  }

  // ── the log ──

  /** Applies and checks the next entry, which contains the given client calls or primary commands. */
  log(atMs: number, ...items: (CallRecord | Command)[]): readonly Outcome[] {
    const { entry, applied } = this.applyUnchecked(...items);
    this.report(atMs, entry, applied);
    return applied.map(({ outcome }) => outcome);
  }

  /** Applies the next entry without reporting it to the checks. */
  applyUnchecked(...items: (CallRecord | Command)[]): { entry: Entry; applied: readonly AppliedCommand[] } {
    const commands = items.map((item) => {
      const isClientCall = 'number' in item;
      const origin = { member: leader, boot: 1, seq: isClientCall ? ++this.#seq : 0 };
      const command = isClientCall ? (item.call as Extract<ClientCall, { type: 'command' }>).command : item;
      return encodeCommand({ origin, command });
    });
    const index = this.machine.appliedIndex + 1;
    const entry: Entry = { index, term: this.term, kind: 'commands', payload: packCommands(commands) };
    const applied = this.machine.apply(entry);
    items.forEach((item, i) => {
      if ('number' in item) this.#outcomes.set(item.number, (applied[i] as AppliedCommand).outcome);
    });
    return { entry, applied };
  }

  /** Reports an applied entry to the checks. */
  report(atMs: number, entry: Entry, applied: readonly AppliedCommand[], machine = this.machine): void {
    const record = this.state.appliedOn({ id: leader, machine }, entry, applied, atMs, leader);
    if (record !== undefined) this.leases.applied(this.incarnations.applied(record), atMs);
  }

  stampOf(id: LeaseId): number {
    const { lessor } = this.machine;
    return lessor.stampAt(lessor.slotOf(id));
  }

  // ── watches and the end ──

  /** Opens a watch on [key, rangeEnd) at the current revision. */
  watch(key: string, rangeEnd: string, more: Partial<WatchRecord> = {}): WatchRecord {
    const { startRevision = 0 } = more;
    const watch: WatchRecord = {
      number: 0,
      client: 0,
      key: bytes(key),
      rangeEnd: bytes(rangeEnd),
      prevKv: false,
      noPut: false,
      noDelete: false,
      slowMs: 0,
      moveMs: 0,
      startRevision,
      sentMs: 0,
      createdRevision: this.machine.revision,
      connections: [],
      events: [],
      seenRevision: startRevision === 0 ? this.machine.revision : startRevision - 1,
      compactRevision: 0,
      endedMs: undefined,
      ...more,
    };
    this.watchChecks.opened(watch);
    return watch;
  }

  /** Returns the real events of these revisions. */
  events(prevKv: boolean, ...revisions: number[]): EventView[] {
    const { history } = this.machine;
    return revisions.flatMap((revision) => history.eventsAt(revision).map((event) => event.view(prevKv)));
  }

  /** Delivers events and reports progress up to `progress`, which defaults to the last event's revision. */
  deliver(watch: WatchRecord, events: readonly EventView[], progress = events.at(-1)?.kv.modRevision ?? 0): void {
    watch.events.push(...events);
    watch.seenRevision = Math.max(watch.seenRevision, progress);
    this.watchChecks.watched(watch, events, this.machine.revision);
  }

  /** Checks the complete history. */
  end(): void {
    checkHistory(context, this.calls, this.state, this.incarnations);
  }

  /** Checks the history by linearizability search alone, ignoring the log order. */
  search(): void {
    checkLinearizable(linearOps(this.calls, [], ({ number }) => ({ happenedMs: undefined, hint: number })));
  }
}

function leaseResult(ttlMs: number | 'gone', remainingMs: number): CallResult {
  if (ttlMs === 'gone') return { type: 'lease', revision: 0, response: { type: 'gone' } };
  return { type: 'lease', revision: 0, response: { type: 'alive', grantedMs: ttlMs, remainingMs } };
}

/** Returns a proxy of `original` with some properties replaced. */
export function withOverrides<T extends object>(original: T, overrides: Partial<Record<keyof T, unknown>>): T {
  return new Proxy(original, {
    get(target, name) {
      if (name in overrides) return overrides[name as keyof T];
      const value = Reflect.get(target, name, target) as unknown;
      return typeof value === 'function' ? (value.bind(target) as unknown) : value;
    },
  });
}
