/**
 * A simulated lock or election client. It grants a lease, joins the queue, and waits, failing over if necessary. As the
 * holder it renews, writes with its fencing token to the cluster and to an external resource, proclaims, and finally
 * releases or abandons the lock. It never checks the time, so a faulty holder keeps writing after it has lost the lock.
 */
import { Prng } from '../../../src/base/prng.ts';
import {
  joinCommand,
  leaveCommand,
  parseJoinResult,
  proclaimCommand,
  queuePrefix,
} from '../../../src/core/state/lock/queue.ts';
import type { Command, LeaseId, Txn } from '../../../src/core/store/commands/command.ts';
import type { SimMember } from '../cluster/member.ts';
import type { ClientOp } from '../fault-plan/fault-plan.ts';
import type { CallRecord, LockRecord } from '../history.ts';
import type { Simulation } from '../simulation.ts';
import { LockWait, type LockWaitResult } from './lock-wait.ts';

type LockOp = ClientOp & { readonly type: 'lock' };

const callTimeoutMs = 3_000;
const retryMs = 300;
const triesMax = 8;

/** Returns the name of a queue, such as `q3`. Its candidates have the keys `q3/<lease>`, and it guards the key `q3`. */
export function queueName(queue: number): Uint8Array {
  return Buffer.from(`q${queue}`);
}

/** Starts a lock client that first connects to `member`. */
export function startLockClient(sim: Simulation, client: number, member: SimMember, op: LockOp): void {
  new LockClient(sim, client, member, op).begin();
}

class LockClient {
  readonly #sim: Simulation;
  readonly #client: number;
  readonly #op: LockOp;
  readonly #prng: Prng;
  readonly #prefix: Uint8Array;
  #member: SimMember;
  #lease: LeaseId = 0n;
  #tries = 0;
  /** Identifies the current wait, so that callbacks of earlier ones are ignored. */
  #waitId = 0;
  #renewals = 0;
  #isDone = false;
  readonly #onDisconnect = (member: SimMember): void => {
    if (member === this.#member) this.#retry(this.#waitId);
  };

  constructor(sim: Simulation, client: number, member: SimMember, op: LockOp) {
    this.#sim = sim;
    this.#client = client;
    this.#op = op;
    this.#member = member;
    this.#prng = new Prng(sim.plan.seed, `lock ${op.session}`);
    this.#prefix = queuePrefix(queueName(op.queue));
  }

  begin(): void {
    const id = this.#member.ids.uint64() & 0x7fff_ffff_ffff_ffffn || 1n;
    this.#lease = id;
    const { ttlMs } = this.#op;
    this.#command({ type: 'grant', id, ttlMs }, true, ({ outcome }) => {
      if (outcome !== 'ok') return;
      this.#renewLater();
      this.#enqueue();
    });
  }

  #command(
    command: Extract<Command, { type: 'grant' | 'revoke' | 'txn' }>,
    serverId: boolean,
    onDone: (record: CallRecord) => void,
  ): void {
    const { clients } = this.#sim;
    clients.call(this.#client, this.#runningMember(), { type: 'command', command, serverId }, callTimeoutMs, onDone);
  }

  #enqueue(): void {
    if (this.#isDone || ++this.#tries > triesMax) return;
    const value = Buffer.from(`${this.#sim.clients.calls.length}`);
    this.#command(joinCommand(this.#prefix, this.#lease, value), false, ({ outcome, result }) => {
      if (outcome === 'refused') return;
      const applied = result?.type === 'outcome' && result.outcome.ok ? result.outcome : undefined;
      if (applied?.result.type !== 'txn') {
        this.#nextMember();
        this.#later(retryMs, () => this.#enqueue());
        return;
      }
      const { candidate, first } = parseJoinResult(this.#prefix, this.#lease, applied.result, applied.revision);
      const { key, createRevision: token } = candidate;
      if (first) this.#onAcquired({ key, token, foundRevision: applied.revision, barrierRevision: 0 });
      else this.#wait(key, token);
    });
  }

  #wait(key: Uint8Array, token: number): void {
    const sim = this.#sim;
    const { network, timeline, clients } = sim;
    const member = this.#member;
    const waitId = ++this.#waitId;
    clients.disconnectListeners.add(this.#onDisconnect);
    const endpoint = sim.members.length + this.#client;
    let arrived = false;
    network.transmit(network.link(endpoint, member.index), () =>
      member.post(() => {
        const { node } = member;
        if (arrived || node === undefined) return;
        arrived = true;
        const candidate = { prefix: this.#prefix, key, createRevision: token };
        new LockWait(member, node, candidate, this.#op.waitMs, (response) =>
          network.transmit(network.link(member.index, endpoint), () =>
            this.#onWaitResult(waitId, key, token, response),
          ),
        );
      }),
    );
    timeline.after(this.#op.waitMs + 500, () => this.#retry(waitId));
  }

  #onWaitResult(waitId: number, key: Uint8Array, token: number, response: LockWaitResult): void {
    if (waitId !== this.#waitId) return;
    if (response.type === 'unavailable') this.#retry(waitId);
    else this.#endWait();
    if (response.type === 'first') {
      const { foundRevision, barrierRevision } = response;
      this.#onAcquired({ key, token, foundRevision, barrierRevision });
    }
  }

  /** Retries a failed wait through another member. The key keeps its position in the queue. */
  #retry(waitId: number): void {
    if (waitId !== this.#waitId) return;
    this.#endWait();
    this.#nextMember();
    this.#later(retryMs, () => this.#enqueue());
  }

  #endWait(): void {
    this.#waitId++;
    this.#sim.clients.disconnectListeners.delete(this.#onDisconnect);
  }

  #onAcquired(found: Pick<LockRecord, 'key' | 'token' | 'foundRevision' | 'barrierRevision'>): void {
    const sim = this.#sim;
    const { queue, holdMs, writes, leaves } = this.#op;
    const record = {
      ...found,
      queue,
      client: this.#client,
      lease: this.#lease,
      prefix: this.#prefix,
      atMs: sim.nowMs,
    };
    sim.lockAcquisitions++;
    sim.timeline.mix((queue << 20) ^ record.token);
    sim.trace?.(
      -1,
      `c${this.#client + 1} holds q${queue} with token ${record.token}, found at ${record.foundRevision}`,
    );
    sim.observer.lockAcquired(record);
    for (let i = 0; i < writes; i++) this.#later((holdMs * (i + 1)) / (writes + 1), () => this.#write(record, i));
    this.#later(leaves === 'early' ? holdMs / 3 : holdMs, () => this.#release(record));
  }

  /** Rotates between a write to the external resource, a guarded put and a proclaim. */
  #write(record: LockRecord, i: number): void {
    const sim = this.#sim;
    const { key, token, lease, queue } = record;
    const kind = i % 3;
    if (kind === 0) {
      const delayMs = this.#prng.unit() * (this.#prng.chance(0.1) ? 2_000 : 30);
      this.#later(delayMs, () => sim.observer.resourceWritten(record, sim.resource(queue).write(token)));
      return;
    }
    const value = Buffer.from(`${sim.clients.calls.length}.w`);
    const command =
      kind === 1 ? guardedPut(key, token, queueName(queue), value) : proclaimCommand(key, token, value, lease);
    this.#command(command, false, ({ result }) => {
      if (result?.type === 'outcome') sim.observer.guardedWriteEnded(record, result.outcome);
    });
  }

  #release(record: LockRecord): void {
    const { key, token, lease } = record;
    if (this.#op.leaves === 'forgets') return;
    const command: Command = this.#op.leaves === 'revokes' ? { type: 'revoke', id: lease } : leaveCommand(key, token);
    // A client that releases early keeps its session alive and continues to write.
    this.#isDone = this.#op.leaves !== 'early';
    this.#command(command, false, ({ result }) => {
      if (command.type === 'txn' && result?.type === 'outcome') {
        this.#sim.observer.guardedWriteEnded(record, result.outcome);
      }
    });
  }

  #renewLater(): void {
    const { ttlMs, renewals } = this.#op;
    if (this.#isDone || this.#renewals++ >= renewals) return;
    this.#later((ttlMs / 3) * (0.8 + 0.4 * this.#prng.unit()), () => {
      const { clients } = this.#sim;
      clients.call(
        this.#client,
        this.#runningMember(),
        { type: 'keepAlive', id: this.#lease },
        Math.max(1_000, ttlMs),
        ({ result }) => {
          const gone = result?.type === 'lease' && result.response.type === 'gone';
          if (!gone) this.#renewLater();
        },
      );
    });
  }

  #later(delayMs: number, step: () => void): void {
    this.#sim.timeline.after(delayMs, () => {
      if (this.#sim.isLoadRunning) step();
    });
  }

  #nextMember(): void {
    const { members } = this.#sim;
    this.#member = members[(this.#member.index + 1) % members.length] as SimMember;
  }

  /** Skips members that are down. */
  #runningMember(): SimMember {
    for (let i = 0; i < this.#sim.members.length && !this.#member.up; i++) this.#nextMember();
    return this.#member;
  }
}

/** Puts `target` only if the lock key still has this token as its create revision. */
function guardedPut(key: Uint8Array, token: number, target: Uint8Array, value: Uint8Array): Txn {
  const empty = new Uint8Array(0);
  const flags = { lease: 0n, prevKv: false, ignoreValue: false, ignoreLease: false };
  return {
    type: 'txn',
    compares: [{ target: 'create', result: 'equal', key, rangeEnd: empty, operand: token }],
    success: [{ type: 'put', key: target, value, ...flags }],
    failure: [],
  };
}
