/** An instrumented member: the real node and services, on in-memory disks without latency. */

import { Node } from '../../src/core/node/node.ts';
import type { PeerMessage } from '../../src/core/node/peer-message.ts';
import type { MemberId } from '../../src/core/raft/entry.ts';
import { hostClock } from '../../src/server/api/host-clock.ts';
import { createServices } from '../../src/server/api/services.ts';
import { LocalMember } from '../../src/server/local-member.ts';
import { Metrics } from '../../src/server/metrics/metrics.ts';
import { groupSizeBytes } from '../../src/storage/format/wal-group.ts';
import { Disks } from '../../src/testing/disks.ts';
import type { MemberPlan } from '../../src/testing/member.ts';
import { createCountingScheduler } from '../../src/testing/scheduler.ts';
import { FrameWriter, frameHeaderBytes } from '../../src/transport/peer/wire/frame.ts';
import { decodePeerMessage, writePeerMessage } from '../../src/transport/peer/wire/message-codec.ts';
import type { ServiceTable } from '../../src/transport/rpc/service.ts';
import type { Counters } from './counters.ts';

const tickMs = 20;
const electionTicks = 10;
const electionTimeoutMs = 1_000;

/** A peer message in flight, framed as on a socket. */
export interface SentFrame {
  readonly to: MemberId;
  readonly bytes: Buffer;
}

export class CountedMember {
  readonly node: Node;
  readonly table: ServiceTable;
  readonly #storage: Disks;
  readonly #counters: Counters;
  readonly #sent: SentFrame[] = [];
  readonly #writer = new FrameWriter();
  #awake = false;
  #logWriting = false;
  #backendWriting = false;

  constructor(plan: MemberPlan, seed: bigint, counters: Counters) {
    this.#counters = counters;
    // One segment holds the whole run, so that segment rotation is not counted.
    this.#storage = new Disks(plan, seed, plan.name, 4 * 1024 * 1024);
    const restored = this.#storage.open();
    this.node = new Node(
      {
        member: plan.memberId,
        boot: 1,
        tickMs,
        ticksPerRaftTick: 1,
        electionTicks,
        seed,
        quotaBytes: 1e9,
      },
      restored,
      {
        wake: () => {
          this.#awake = true;
        },
        // Timers never fire in these tests.
        wakeIn: () => {},
        wal: {
          write: (group) => {
            counters.walSyncs++;
            counters.walEntries += group.entries.length;
            counters.walBytes += groupSizeBytes(group.entries, false);
            this.#logWriting = true;
            this.#storage.wal.write(group, () => this.node.enqueue({ type: 'persisted' }));
          },
          dropUpTo: (index) => this.#storage.dropLogUpTo(index),
        },
        backend: {
          write: (batch) => {
            counters.backendBatches++;
            counters.backendRecords += batch.ops.length;
            for (const { key, value } of batch.ops) counters.backendBytes += key.length + (value?.length ?? 0);
            this.#backendWriting = true;
            const { appliedIndex } = batch;
            this.#storage.backend.write(batch, () => this.node.enqueue({ type: 'backendWritten', appliedIndex }));
          },
        },
        peers: { send: (to, message) => this.#send(to, message) },
        snapshots: { send: unexpected, install: unexpected, discard: unexpected },
        report: unexpected,
      },
    );
    const localMember = new LocalMember(this.node, {
      name: plan.name,
      clusterId: plan.clusterId,
      maxTxnOps: 128,
      maxRequestBytes: 1_572_864,
      electionTimeoutMs,
      requestTimeoutMs: 7_000,
      maintenance: { defragment: unexpected, snapshot: unexpected },
      // The admission window must not depend on the speed of the machine.
      scheduler: createCountingScheduler(),
      clock: { ...hostClock, nowMs: () => 0, busyMs: () => 0 },
      firstLeaseNumber: seed,
      onUnavailable: () => undefined,
    });
    // Mark the member as published, because serializable reads wait for a barrier until then.
    localMember.isReady = true;
    const onBug = (error: unknown): never => {
      throw error;
    };
    this.table = createServices(localMember, { metrics: new Metrics(), onBug });
  }

  /** Completes pending disk writes, and returns the messages sent since the last call. */
  takeSent(): readonly SentFrame[] {
    if (this.#logWriting) this.#storage.wal.completeSync();
    this.#logWriting = false;
    if (this.#backendWriting) this.#storage.backend.completeWrite();
    this.#backendWriting = false;
    return this.#sent.splice(0);
  }

  receive(bytes: Buffer): void {
    const decoded = decodePeerMessage(bytes.subarray(frameHeaderBytes), false);
    if (!decoded.ok) throw new Error(decoded.reason);
    this.node.enqueue({ type: 'message', message: decoded.message });
  }

  /** Runs one turn if the node has been woken. Returns whether it ran. */
  turn(nowMs: number): boolean {
    if (!this.#awake) return false;
    this.#awake = false;
    this.#counters.turns++;
    this.node.turn(nowMs);
    return true;
  }

  tick(): void {
    this.node.enqueue({ type: 'tick' });
  }

  #send(to: MemberId, message: PeerMessage): void {
    const frame = this.#writer.frame('message', (writer) => writePeerMessage(writer, message));
    if (frame === undefined) throw new Error('message exceeds the frame size');
    this.#counters.peerMessages++;
    this.#counters.peerBytes += frame.bytes;
    this.#sent.push({
      to,
      bytes: frame.pieces.length === 1 ? (frame.pieces[0] as Buffer) : Buffer.concat(frame.pieces),
    });
  }
}

function unexpected(): never {
  throw new Error('unexpected call in a counted workload');
}
