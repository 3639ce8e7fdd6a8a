/**
 * Carries client calls to members and back over simulated links, each with a deadline, and stands in for the members'
 * KV and Lease services. `Workload` decides which calls are made. Checks V3: every call ends, and a running member
 * responds to every call that it received.
 */

import type { Node } from '../../../src/core/node/node.ts';
import type { ClientLeaseResponse, UnavailableReason } from '../../../src/core/node/requests/response.ts';
import { isDenial } from '../../core/state/auth/auth-model.ts';
import type { SimMember } from '../cluster/member.ts';
import type { CallOutcome, CallRecord, CallResult, ClientCall, WatchRecord } from '../history.ts';
import type { Simulation } from '../simulation.ts';
import { Violation } from '../violation.ts';

export type CallCallback = (record: CallRecord) => void;

/** A call whose client is still waiting. */
interface OpenCall {
  readonly record: CallRecord;
  readonly onDone: CallCallback | undefined;
  /** Whether the member's node has responded. */
  replied: boolean;
}

/** How long after the deadline a response may still be in transit. */
const slackMs = 500;

export class Clients {
  readonly calls: CallRecord[] = [];
  readonly watches: WatchRecord[] = [];
  readonly counts = new Map<CallOutcome, number>();
  /** The highest revision that any client has received. */
  newestRevision = 1;
  watchEvents = 0;
  /** The number of calls that failed authentication or authorization. */
  denied = 0;
  open = 0;
  readonly #sim: Simulation;
  /** The calls in flight, by member. */
  readonly #inFlight: Set<OpenCall>[];
  /** The calls that each member's node has received and not yet responded to. */
  readonly #received: Set<CallRecord>[];
  /** Called when a member's connections break. */
  readonly disconnectListeners = new Set<(member: SimMember) => void>();

  constructor(sim: Simulation) {
    this.#sim = sim;
    this.#inFlight = sim.members.map(() => new Set());
    this.#received = sim.members.map(() => new Set());
  }

  /** Sends a call to `member`. `onDone` receives the completed record, at the latest shortly after `timeoutMs`. */
  call(client: number, member: SimMember, call: ClientCall, timeoutMs: number, onDone?: CallCallback): CallRecord {
    const sim = this.#sim;
    const record: CallRecord = {
      number: this.calls.length,
      client,
      member: member.index,
      call,
      sentMs: sim.nowMs,
      receivedMs: undefined,
      endedMs: undefined,
      outcome: 'open',
      result: undefined,
    };
    this.calls.push(record);
    const open: OpenCall = { record, onDone, replied: false };
    this.#inFlight[member.index]?.add(open);
    this.open++;
    sim.observer.callSent(record);
    sim.trace?.(-1, `c${client + 1} calls ${member.name}: #${record.number} ${formatCall(call)}`);
    const outbound = sim.network.link(sim.members.length + client, member.index);
    let arrived = false;
    sim.network.transmit(outbound, () => {
      // TCP never delivers a request twice.
      if (arrived) return;
      arrived = true;
      if (member.up) member.post(() => this.#handleRequest(member, open, timeoutMs));
      else this.#refuseConnection(member, open);
    });
    sim.timeline.after(timeoutMs + slackMs, () => this.#end(open, undefined));
    return record;
  }

  /** Breaks the member's connections. Calls in flight end with an unknown outcome. */
  onMemberDown(member: SimMember): void {
    const { network, members, observer } = this.#sim;
    const waiting = this.#inFlight[member.index] as Set<OpenCall>;
    const reached = this.#received[member.index] as Set<CallRecord>;
    for (const record of reached) observer.callSettled(record);
    reached.clear();
    for (const open of waiting) {
      const link = network.link(member.index, members.length + open.record.client);
      network.transmit(link, () => this.#end(open, undefined));
    }
    for (const listener of this.disconnectListeners) listener(member);
  }

  /** The member is down, so the client knows that the call had no effect. */
  #refuseConnection(member: SimMember, open: OpenCall): void {
    const { network, members } = this.#sim;
    const inbound = network.link(member.index, members.length + open.record.client);
    network.transmit(inbound, () => this.#end(open, undefined, 'notDone'));
  }

  /** Handles a request on the member. */
  #handleRequest(member: SimMember, open: OpenCall, timeoutMs: number): void {
    const { node, boot } = member;
    if (node === undefined) return;
    const { record } = open;
    record.receivedMs ??= this.#sim.nowMs;
    const { call } = record;
    if (call.type === 'range' && call.serializable) {
      read(member, node, record, call, (result) => this.#sendResponse(member, open, result));
      return;
    }
    member.pendingReplies++;
    this.#received[member.index]?.add(record);
    this.#sim.observer.callReceived(record);
    if (call.type === 'command') {
      node.enqueue({
        type: 'propose',
        command: call.command,
        caller: this.#sim.logins.callerOf(record.client, node),
        timeoutMs,
        reply: (response) => this.#reply(member, boot, open, response),
      });
    } else if (call.type === 'range') {
      node.enqueue({
        type: 'barrier',
        timeoutMs,
        reply: (response) => {
          const respond = (result: CallResult): void => this.#reply(member, boot, open, result);
          if (response.type === 'reached') read(member, node, record, call, respond);
          else respond(response);
        },
      });
    } else {
      // The header is taken before the renewal, as in `server/api/lease/keep-alive-formats.ts`.
      const { revision } = node.machine;
      const respond = (response: ClientLeaseResponse): void =>
        this.#reply(
          member,
          boot,
          open,
          response.type === 'unavailable' ? response : { type: 'lease', revision, response },
        );
      node.enqueue({ type: 'leaseQuery', kind: call.type, id: call.id, timeoutMs, reply: respond });
    }
  }

  /** Handles the node's single reply to a call. The reply is lost if the process is down or crashes in this turn. */
  #reply(member: SimMember, boot: number, open: OpenCall, result: CallResult): void {
    if (open.replied) throw new Violation('V3', `call #${open.record.number} got two responses`);
    open.replied = true;
    if (this.#received[member.index]?.delete(open.record)) this.#sim.observer.callSettled(open.record);
    if (member.boot !== boot) return;
    member.pendingReplies--;
    if (member.node !== undefined && !member.isCrashing) this.#sendResponse(member, open, result);
  }

  #sendResponse(member: SimMember, open: OpenCall, result: CallResult): void {
    const { network, members } = this.#sim;
    const inbound = network.link(member.index, members.length + open.record.client);
    network.transmit(inbound, () => this.#end(open, result));
  }

  #end(open: OpenCall, result: CallResult | undefined, outcome = classifyResult(result)): void {
    const { record, onDone } = open;
    if (record.outcome !== 'open') return;
    const sim = this.#sim;
    record.endedMs = sim.nowMs;
    record.outcome = outcome;
    record.result = result;
    this.#inFlight[record.member]?.delete(open);
    this.open--;
    this.counts.set(record.outcome, (this.counts.get(record.outcome) ?? 0) + 1);
    const revision = revisionOf(result);
    if (revision > this.newestRevision) this.newestRevision = revision;
    sim.timeline.mix((record.number << 4) ^ record.outcome.length ^ (revision << 16));
    sim.trace?.(-1, `c${record.client + 1} #${record.number} ends: ${record.outcome}${formatResult(result)}`);
    if (result?.type === 'outcome' && isDenial(result.outcome)) {
      this.denied++;
      sim.logins.forget(record.client);
    }
    sim.observer.callEnded(record);
    onDone?.(record);
  }
}

/** Starts a read in the step that reached the barrier. It may take further steps, as in `server/api/kv/read.ts`. */
function read(
  member: SimMember,
  node: Node,
  record: CallRecord,
  call: ClientCall & { readonly type: 'range' },
  onDone: (result: CallResult) => void,
): void {
  const { machine } = node;
  const { revision } = machine;
  const rangeRead = machine.openRange(call.range);
  const proceed = (): void => {
    const { result: done } = rangeRead;
    const { suspendReason } = node.corruptionChecker;
    if (suspendReason !== undefined) onDone({ type: 'unavailable', reason: suspendReason });
    else if (node.machine !== machine) read(member, node, record, call, onDone);
    else if (done === undefined) member.host.after(1 + (record.number % 4) * 10, nextStep);
    else if (done.value.type === 'rejected') onDone({ type: 'rangeRejected', revision, reason: done.value.reason });
    else onDone({ type: 'range', revision, result: done.value });
  };
  const nextStep = (): void => {
    rangeRead.step();
    proceed();
  };
  proceed();
}

/** Returns the revision in the response header, or 0 if there is none. */
export function revisionOf(result: CallResult | undefined): number {
  if (result === undefined || result.type === 'unavailable') return 0;
  return result.type === 'outcome' ? result.outcome.revision : result.revision;
}

function classifyResult(result: CallResult | undefined): CallOutcome {
  if (result === undefined) return 'unknown';
  switch (result.type) {
    case 'outcome':
      return result.outcome.ok ? 'ok' : 'refused';
    case 'rangeRejected':
      return 'refused';
    case 'unavailable':
      return hadNoEffect(result.reason) ? 'notDone' : 'unknown';
    default:
      return 'ok';
  }
}

function hadNoEffect(reason: UnavailableReason): boolean {
  return reason === 'noLeader' || reason === 'overloaded' || reason === 'noSpace' || reason === 'corrupt';
}

function formatCall(call: ClientCall): string {
  const text = (bytes: Uint8Array): string => Buffer.from(bytes).toString();
  if (call.type === 'range') return `range ${text(call.range.key)} rev ${call.range.revision}`;
  if (call.type !== 'command') return `${call.type} ${call.id}`;
  const { command } = call;
  if (command.type === 'grant') return `grant ${command.id} ${command.ttlMs} ms`;
  if (command.type === 'revoke') return `revoke ${command.id}`;
  if (command.type === 'put') return `put ${text(command.key)}=${text(command.value)} lease ${command.lease}`;
  if (command.type === 'compact') return `compact ${command.revision}`;
  if (command.type === 'deleteRange') return `delete ${text(command.key)}`;
  return ['txn', ...(command.leases ?? []).map(({ id, ttlMs }) => `lease ${id} ${ttlMs} ms`)].join(' ');
}

function formatResult(result: CallResult | undefined): string {
  if (result === undefined) return '';
  if (result.type === 'unavailable') return ` (${result.reason})`;
  if (result.type === 'lease') return ` ${result.response.type}`;
  return ` at ${revisionOf(result)}`;
}
