/**
 * One member of a lease scenario: the real `Node` with the default timeouts, on a WAL and a backend in memory. It
 * implements the node's ports, and prints what the node does.
 */
import type { Input } from '../../../../src/core/node/input.ts';
import { Node } from '../../../../src/core/node/node.ts';
import { tickOptions } from '../../../../src/core/node/options.ts';
import type { PeerMessage } from '../../../../src/core/node/peer-message.ts';
import type { Ports } from '../../../../src/core/node/ports.ts';
import type { Entry, MemberId, Term } from '../../../../src/core/raft/entry.ts';
import type { Watcher } from '../../../../src/core/state/watch/watcher.ts';
import type { LeaseId } from '../../../../src/core/store/commands/command.ts';
import type { AppliedCommand } from '../../../../src/core/store/commands/outcome.ts';
import { Disks } from '../../../../src/testing/disks.ts';
import { formatCommand, formatDuration, formatEntries, formatKey, formatLease, formatTime } from './format.ts';
import type { Detail, World } from './world.ts';

const timing = { ...tickOptions(100), electionTicks: 10 };

export class Member {
  readonly id: MemberId;
  readonly name: string;
  isIsolated = false;
  #isPaused = false;
  readonly #world: World;
  readonly #disks: Disks;
  readonly #send: (message: PeerMessage) => void;
  #node: Node | undefined;
  /** When the node's own clock was 0. */
  #startedMs = 0;
  /** The inputs that the next turn takes. */
  #inputs: string[] = [];
  #watchers: Watcher[] = [];
  /** What the trace has shown so far, so that it shows only changes. */
  #primaryTerm: Term | undefined;
  #deadlinesMs = new Map<LeaseId, number>();

  constructor(id: MemberId, membership: Uint8Array, world: World, send: (message: PeerMessage) => void) {
    this.id = id;
    this.name = `m${id}`;
    this.#world = world;
    this.#send = send;
    this.#disks = new Disks({ clusterId: 1n, memberId: id, membership }, 1n, this.name);
  }

  get isRunning(): boolean {
    return this.#node !== undefined;
  }

  get node(): Node {
    if (this.#node === undefined) throw new Error(`${this.name} is down; restart it first`);
    return this.#node;
  }

  start(): void {
    const restored = this.#disks.open();
    const [applied, last] = [restored.machine.appliedIndex, restored.raft.entries.at(-1)?.index];
    this.#world.print(this.name, `starts: its backend has entries up to ${applied}, its WAL up to ${last}`, 'disks');
    const observe = (entry: Entry, commands: readonly AppliedCommand[]): void => this.#printApplied(entry, commands);
    const options = { ...timing, member: this.id, boot: this.#disks.boot, seed: this.id, quotaBytes: 1e9, observe };
    const node = new Node(options, restored, this.#ports());
    this.#node = node;
    this.#startedMs = this.#world.nowMs;
    const tick = this.#whileRunning(() => {
      if (!this.#isPaused) this.enqueue({ type: 'tick' });
      this.#world.after(timing.tickMs, tick);
    });
    this.#world.after(timing.tickMs, tick);
    this.#turn();
  }

  crash(): void {
    this.#node = undefined;
    this.#isPaused = false;
    this.#disks.crash();
    this.#watchers = [];
    this.#primaryTerm = undefined;
    this.#deadlinesMs.clear();
  }

  pause(): void {
    this.#isPaused = true;
  }

  resume(): void {
    this.#isPaused = false;
    this.#turn();
  }

  enqueue(input: Input): void {
    this.#inputs.push(input.type);
    this.node.enqueue(input);
  }

  watch(key: Uint8Array): void {
    const spec = { key, rangeEnd: new Uint8Array(), startRevision: 0, noPut: false, noDelete: false, prevKv: false };
    this.#watchers.push(this.node.watchHub.watch(spec, () => {}) as Watcher);
  }

  /** Prints a line, after the changes of role and deadlines that the node made before it. */
  print(text: string, detail?: Detail): void {
    this.#printChanges();
    this.#world.print(this.name, text, detail);
  }

  /** Describes the end of the log and each lease. */
  describe(): string {
    if (this.#node === undefined) return `${this.name}: down`;
    const { raft, machine } = this.#node;
    const leases = this.#leases().map(({ id, slot }) => {
      const [checkpointMs, deadlineMs] = [machine.lessor.remainingMsAt(slot), this.#deadlinesMs.get(id)];
      return [
        `lease ${formatLease(id)} has TTL ${formatDuration(machine.lessor.grantedMsAt(slot))}`,
        ...machine.lessor.keysOf(id).map((key) => `key ${formatKey(key)}`),
        ...(checkpointMs === 0 ? [] : [`checkpoint ${formatDuration(checkpointMs)}`]),
        deadlineMs === undefined ? 'no deadline' : `deadline ${formatTime(deadlineMs)}`,
      ].join(', ');
    });
    return `${this.name}: log ends at ${raft.lastIndex}; ${leases.join('; ') || 'no leases'}`;
  }

  #ports(): Ports {
    const world = this.#world;
    const unsupported = (): never => {
      throw new Error('lease scenarios have no snapshots');
    };
    return {
      wake: () => world.soon(this.#whileRunning(() => this.#turn())),
      wakeIn: (delayMs) => {
        const turn = this.#whileRunning(() => this.#turn());
        if (delayMs === 0) world.soon(turn);
        else world.after(delayMs, turn);
      },
      wal: {
        write: (group) => {
          const what = group.entries.length === 0 ? 'its term and vote' : formatEntries(group.entries);
          this.print(`begins to write ${what}`, 'turns');
          this.#disks.wal.write(group, () => {
            this.print(`has ${what} in its WAL`, 'disks');
            this.enqueue({ type: 'persisted' });
          });
          world.soon(this.#whileRunning(() => this.#disks.wal.completeSync()));
        },
        dropUpTo: (index) => this.#disks.dropLogUpTo(index),
      },
      backend: {
        write: (batch) => {
          this.print('begins to write its backend', 'turns');
          this.#disks.backend.write(batch, () => {
            this.print(`has the state after entry ${batch.appliedIndex} in its backend`, 'disks');
            this.enqueue({ type: 'backendWritten', appliedIndex: batch.appliedIndex });
          });
          world.soon(this.#whileRunning(() => this.#disks.backend.completeWrite()));
        },
      },
      peers: { send: (_to, message) => this.#send(message) },
      snapshots: { send: unsupported, install: unsupported, discard: unsupported },
      report: ({ type }) => this.print(`reports ${type}`),
    };
  }

  /** Wraps a callback, so that a crash cancels it. */
  #whileRunning(callback: () => void): () => void {
    const node = this.#node;
    return () => {
      if (this.#node === node) callback();
    };
  }

  #turn(): void {
    if (this.#isPaused) return;
    const inputs = this.#inputs.splice(0);
    this.#world.print(this.name, `takes a turn with ${inputs.join(', ') || 'no input'}`, 'turns');
    this.node.turn(this.#world.nowMs - this.#startedMs);
    this.#printChanges();
    for (const watcher of this.#watchers) {
      const pulled = this.node.watchHub.pull(watcher, Number.POSITIVE_INFINITY);
      if (pulled.type !== 'events') throw new Error(`a watch got "${pulled.type}" instead of events`);
      for (const { type, kv } of pulled.events) {
        this.print(`tells its watcher: ${type} ${formatKey(kv.key)} at revision ${kv.modRevision}`);
      }
    }
  }

  #printApplied({ index, term }: Entry, commands: readonly AppliedCommand[]): void {
    this.#printRole();
    const content = commands.map(({ command }) => formatCommand(command)).join('; ') || `empty, of term ${term}`;
    this.#world.print(this.name, `applies entry ${index}: ${content}`);
    this.#printChanges();
  }

  #printRole(): void {
    const { primaryTerm } = this.node;
    if (primaryTerm === this.#primaryTerm) return;
    this.#primaryTerm = primaryTerm;
    this.#world.print(this.name, primaryTerm === undefined ? 'is demoted' : `is promoted in term ${primaryTerm}`);
  }

  #printChanges(): void {
    this.#printRole();
    const before = this.#deadlinesMs;
    this.#deadlinesMs = new Map();
    for (const { id, slot } of this.#leases()) {
      if (this.node.deadlineMsOf(slot) === 0) continue;
      const deadlineMs = this.#startedMs + this.node.deadlineMsOf(slot);
      this.#deadlinesMs.set(id, deadlineMs);
      if (deadlineMs === before.get(id)) continue;
      this.#world.print(this.name, `sets the deadline of ${formatLease(id)} to ${formatTime(deadlineMs)}`);
    }
  }

  #leases(): { readonly id: LeaseId; readonly slot: number }[] {
    const { lessor } = this.node.machine;
    const slots = Array.from({ length: lessor.slotCount }, (_, slot) => slot).filter((slot) => lessor.isLive(slot));
    return slots.map((slot) => ({ id: lessor.idAt(slot), slot }));
  }
}
