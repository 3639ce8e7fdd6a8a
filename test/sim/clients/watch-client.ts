/**
 * A simulated watch client. It reads at its own pace, switches members periodically or when its connection breaks, and
 * resumes after the last revision that it saw. It records all events for the checkers.
 */
import { runToCompletion } from '../../../src/base/steps.ts';
import { eventBytes } from '../../../src/core/state/watch/event-reader.ts';
import type { Watcher } from '../../../src/core/state/watch/watcher.ts';
import { type EventView, toEventViews } from '../../../src/core/store/mvcc/events.ts';
import type { SimMember } from '../cluster/member.ts';
import type { ClientOp } from '../fault-plan/fault-plan.ts';
import type { WatchRecord } from '../history.ts';
import type { Simulation } from '../simulation.ts';
import { keyBytes, rangeEndBytes } from './workload.ts';

type WatchOp = ClientOp & { readonly type: 'watch' };

const pullBytesMax = 4_096;
/** The delay before reconnecting. */
const retryMs = 400;
/** The interval of the pings that detect a cut connection. */
const pingMs = 2_000;

/** Starts a watch on `member` that lasts for `op.forMs`. */
export function openWatch(sim: Simulation, client: number, member: SimMember, op: WatchOp): void {
  new WatchClient(sim, client, op).connect(member);
}

class WatchClient {
  readonly #sim: Simulation;
  readonly #op: WatchOp;
  readonly #record: WatchRecord;
  /** Identifies the current connection, so that callbacks of earlier ones are ignored. */
  #connection = 0;
  #member: SimMember | undefined;
  #watcher: Watcher | undefined;
  readonly #onDisconnect = (member: SimMember): void => {
    if (member === this.#member) this.#reconnectLater();
  };

  constructor(sim: Simulation, client: number, op: WatchOp) {
    this.#sim = sim;
    this.#op = op;
    const { watches, newestRevision } = sim.clients;
    const startRevision = op.back === 0 ? 0 : Math.max(1, newestRevision - op.back);
    this.#record = {
      number: watches.length,
      client,
      key: keyBytes(op.key),
      rangeEnd: rangeEndBytes(op.keyTo),
      prevKv: op.prevKv,
      noPut: op.noPut,
      noDelete: op.noDelete,
      slowMs: op.slowMs,
      moveMs: op.moveMs,
      startRevision,
      sentMs: sim.nowMs,
      createdRevision: undefined,
      connections: [],
      events: [],
      seenRevision: startRevision === 0 ? 0 : startRevision - 1,
      compactRevision: 0,
      endedMs: undefined,
    };
    watches.push(this.#record);
    sim.observer.watchOpened(this.#record);
    sim.clients.disconnectListeners.add(this.#onDisconnect);
    sim.timeline.after(op.forMs, () => this.#end());
    this.#ping();
  }

  #ping(): void {
    const { network, members, timeline } = this.#sim;
    timeline.after(pingMs, () => {
      if (this.#record.endedMs !== undefined) return;
      const client = members.length + this.#record.client;
      const index = this.#member?.index;
      if (index !== undefined && (network.isCut(client, index) || network.isCut(index, client))) this.#reconnectLater();
      this.#ping();
    });
  }

  connect(member: SimMember): void {
    const { network, members, timeline } = this.#sim;
    this.#cancelWatcher();
    const connection = ++this.#connection;
    this.#member = member;
    const outbound = network.link(members.length + this.#record.client, member.index);
    network.transmit(outbound, () => member.post(() => this.#create(member, connection)));
    // Try another member if there is no response.
    timeline.after(3 * retryMs, () => {
      if (connection === this.#connection && this.#watcher === undefined) this.#reconnectLater();
    });
    const { moveMs } = this.#op;
    if (moveMs > 0) {
      timeline.after(moveMs, () => {
        if (connection === this.#connection) this.#switchMember();
      });
    }
  }

  /** Registers the watcher on the member. */
  #create(member: SimMember, connection: number): void {
    const { node } = member;
    if (node === undefined || connection !== this.#connection || this.#watcher !== undefined) return;
    const record = this.#record;
    // The first creation fixes the start of a watch without a start revision.
    const startRevision = record.createdRevision === undefined ? record.startRevision : record.seenRevision + 1;
    const { key, rangeEnd, noPut, noDelete, prevKv } = record;
    const spec = { key, rangeEnd, startRevision, noPut, noDelete, prevKv };
    const { boot } = member;
    const watcher = node.watchHub.watch(spec, () => this.#readLater(member, boot, connection));
    if ('type' in watcher) {
      if (watcher.type === 'compacted') record.compactRevision = watcher.compacted;
      this.#end();
      return;
    }
    this.#watcher = watcher;
    if (record.createdRevision === undefined) {
      // A client knows only what the `created` response tells it.
      record.createdRevision = node.watchHub.createdRevision(spec);
      if (record.startRevision === 0) record.seenRevision = record.createdRevision;
    }
    record.connections.push({
      member: member.index,
      atMs: this.#sim.nowMs,
      startRevision,
      firstEvent: record.events.length,
      compactRevision: node.machine.compactRevision,
    });
    this.#readLater(member, boot, connection);
  }

  #readLater(member: SimMember, boot: number, connection: number): void {
    this.#sim.timeline.after(this.#op.slowMs, () => {
      if (member.boot !== boot || member.node === undefined || connection !== this.#connection) return;
      member.post(() => this.#read(member, boot, connection));
    });
  }

  /** Pulls and delivers events until the watcher is synced. Like a real stream, it yields after `budgetBytes`. */
  #read(member: SimMember, boot: number, connection: number, budgetBytes = pullBytesMax): void {
    const watcher = this.#watcher;
    const { node } = member;
    if (node === undefined || watcher === undefined || connection !== this.#connection) return;
    const { network, members } = this.#sim;
    const pulled = node.watchHub.pull(watcher, pullBytesMax);
    if (pulled.type === 'compacted') {
      // Wait for the end of the entry, because the checkers learn of its compaction only then.
      if (!node.machine.isBetweenEntries) {
        this.#sim.timeline.after(1, () => this.#readLater(member, boot, connection));
        return;
      }
      this.#record.compactRevision = pulled.compacted;
      this.#end();
      return;
    }
    const inbound = network.link(member.index, members.length + this.#record.client);
    // A stream never loses or duplicates single messages. A cut link breaks it.
    if (inbound.cuts > 0) {
      this.#reconnectLater();
      return;
    }
    const events = pulled.type === 'large' ? toEventViews(runToCompletion(pulled.steps)) : pulled.events;
    this.#deliver(member, pulled.revision, events);
    if (node.watchHub.isSynced(watcher)) return;
    const leftBytes = events.reduce((left, event) => left - eventBytes(event), budgetBytes);
    if (leftBytes > 0) this.#read(member, boot, connection, leftBytes);
    else this.#readLater(member, boot, connection);
  }

  #deliver(member: SimMember, revision: number, events: readonly EventView[]): void {
    const record = this.#record;
    const sim = this.#sim;
    if (revision > record.seenRevision) record.seenRevision = revision;
    record.events.push(...events);
    sim.clients.watchEvents += events.length;
    sim.timeline.mix((record.number << 8) ^ events.length ^ revision);
    if (events.length > 0 && sim.trace !== undefined) {
      sim.trace(-1, `c${record.client + 1} watch #${record.number} up to ${revision}: ${events.length} events`);
    }
    sim.observer.eventsDelivered(record, events, member);
  }

  #switchMember(): void {
    const { members } = this.#sim;
    let next = this.#member?.index ?? 0;
    // Clients know the current membership.
    do next = (next + 1) % members.length;
    while (!(members[next] as SimMember).hasJoined || (members[next] as SimMember).isRemoved);
    this.connect(members[next] as SimMember);
  }

  #reconnectLater(): void {
    const connection = ++this.#connection;
    this.#cancelWatcher();
    this.#sim.timeline.after(retryMs, () => {
      if (connection === this.#connection && this.#record.endedMs === undefined) this.#switchMember();
    });
  }

  #cancelWatcher(): void {
    if (this.#watcher !== undefined) this.#member?.node?.watchHub.cancel(this.#watcher);
    this.#watcher = undefined;
  }

  #end(): void {
    const record = this.#record;
    if (record.endedMs !== undefined) return;
    this.#connection++;
    this.#cancelWatcher();
    record.endedMs = this.#sim.nowMs;
    this.#sim.clients.disconnectListeners.delete(this.#onDisconnect);
    this.#sim.observer.watchEnded(record);
  }
}
