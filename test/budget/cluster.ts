/**
 * Three instrumented members in one process, driven in rounds. Each round delivers all messages, completes all disk
 * writes, and runs one turn of each member that has work. Time advances only on request, so there are no heartbeats,
 * and counts are the same on every machine.
 */

import { gatherFreshMsMax } from '../../src/base/limits.ts';
import type { CallContext } from '../../src/server/api/call-context.ts';
import { planMembers } from '../../src/testing/member.ts';
import { MessageReader } from '../../src/transport/grpc/framing.ts';
import { totalLength } from '../../src/transport/rpc/framed-messages.ts';
import { type BidiStream, callUnary, type Incoming, type Outgoing } from '../../src/transport/rpc/service.ts';
import { type Counters, zeroCounters } from './counters.ts';
import { CountedMember } from './member.ts';

const electionRoundsMax = 1_000;
const roundsMax = 100_000;
/** After this many idle rounds, pending promises and deferred work have finished. */
const idleRounds = 3;
const tickMs = 20;
/** Longer than the maximum delay of a backend write, which is one second. */
const backendFlushMs = 1_200;
/** A turn treats any larger jump in time as a stall. */
const stepMs = 200;

export interface OpenStream {
  send(request: Uint8Array): void;
}

export class CountedCluster {
  readonly counters: Counters = zeroCounters();
  readonly members: readonly CountedMember[];
  #nowMs = 0;

  readonly #ids: readonly bigint[];

  private constructor() {
    const plans = planMembers(3);
    this.members = plans.map((plan, n) => new CountedMember(plan, BigInt(n + 1), this.counters));
    this.#ids = plans.map(({ memberId }) => memberId);
  }
  /** Resolves when one member has become the primary. */
  static async start(): Promise<CountedCluster> {
    const cluster = new CountedCluster();
    for (let round = 0; round < electionRoundsMax; round++) {
      if (cluster.members.some(({ node }) => node.primaryTerm !== undefined)) break;
      cluster.#nowMs += tickMs;
      for (const member of cluster.members) member.tick();
      await cluster.settle();
    }
    await cluster.flushBackends();
    return cluster;
  }

  get leader(): CountedMember {
    const leader = this.members.find(({ node }) => node.primaryTerm !== undefined);
    if (leader === undefined) throw new Error('no leader');
    return leader;
  }

  get follower(): CountedMember {
    const { leader } = this;
    return this.members.find((member) => member !== leader) as CountedMember;
  }

  /**
   * Runs rounds until all members are idle, then advances time so that batching no longer waits for the previous
   * clients.
   */
  async settle(): Promise<void> {
    for (let round = 0, idle = 0; idle < idleRounds; round++) {
      if (round > roundsMax) throw new Error('the cluster did not become idle');
      await new Promise<void>((resolve) => setImmediate(resolve));
      for (const sent of this.members.flatMap((member) => member.takeSent())) {
        this.members[this.#ids.indexOf(sent.to)]?.receive(sent.bytes);
      }
      const turns = this.members.map((member) => member.turn(this.#nowMs));
      idle = turns.includes(true) ? 0 : idle + 1;
    }
    this.#nowMs += gatherFreshMsMax + 1;
  }

  /**
   * Advances time until the backends are written, without counting the turns. Leases must have a longer TTL than this
   * takes.
   */
  async flushBackends(): Promise<void> {
    const { turns } = this.counters;
    for (let passedMs = 0; passedMs < backendFlushMs; passedMs += stepMs) {
      this.#nowMs += stepMs;
      for (const { node } of this.members) node.turn(this.#nowMs);
    }
    await this.settle();
    this.counters.turns = turns;
  }

  /** Sends all requests at once, drives the cluster, and returns the responses. */
  async unary(member: CountedMember, path: string, requests: readonly Uint8Array[]): Promise<readonly Uint8Array[]> {
    const method = member.table[path];
    if (method?.kind !== 'unary') throw new Error(`${path} is not a unary RPC`);
    const responses = requests.map(async (request) => {
      const response = await callUnary(method.call, request, new Context());
      return response instanceof Uint8Array ? response : response.toBytes();
    });
    const all = Promise.all(responses);
    let isPending = true;
    void all.catch(() => undefined).then(() => (isPending = false));
    await this.settle();
    // A burst beyond the admission window is proposed in batches, and the leader may hold the last one until its timer
    // fires.
    for (let round = 0; isPending; round++) {
      if (round === 100) throw new Error(`${path} got no response`);
      this.leader.node.turn(this.#nowMs);
      await this.settle();
    }
    for (const response of await all) {
      this.counters.writes++;
      this.#countResponse(response);
    }
    return await all;
  }

  open(member: CountedMember, path: string, onResponse: (response: Uint8Array) => void): OpenStream {
    const method = member.table[path];
    if (method?.kind !== 'bidi') throw new Error(`${path} is not a streaming RPC`);
    const onWrite = (responses: readonly Uint8Array[]): void => {
      this.counters.writes++;
      for (const response of responses) {
        this.#countResponse(response);
        onResponse(response);
      }
    };
    return openStream(method.call, onWrite);
  }

  #countResponse(response: Uint8Array): void {
    this.counters.responses++;
    this.counters.responseBytes += response.length;
  }
}

/** Creates its signal lazily, as the real transports do. */
class Context implements CallContext {
  readonly peer = 'test';
  readonly metadata = { get: (): undefined => undefined };
  readonly timeoutMs = undefined;
  #abort: AbortController | undefined;

  get signal(): AbortSignal {
    this.#abort ??= new AbortController();
    return this.#abort.signal;
  }
}

/** `onWrite` receives the responses of each write. */
function openStream(call: BidiStream, onWrite: (responses: readonly Uint8Array[]) => void): OpenStream {
  let sink: Parameters<Incoming['listen']>[0] | undefined;
  const incoming: Incoming = {
    listen: (given) => {
      sink = given;
    },
    pause: () => undefined,
    resume: () => undefined,
  };
  const outgoing: Outgoing = {
    write: (message) => {
      onWrite([message]);
      return true;
    },
    writeFramed: (pieces) => {
      const responses: Uint8Array[] = [];
      const reader = new MessageReader(totalLength(pieces), {
        message: (bytes, from, to) => responses.push(bytes.subarray(from, to)) > 0,
      });
      for (const piece of pieces) reader.push(piece, 0, piece.length);
      onWrite(responses);
      return true;
    },
    whenWritable: () => Promise.resolve(),
    end: () => undefined,
    fail: (error) => {
      throw error;
    },
  };
  call(incoming, outgoing, new Context());
  return { send: (request) => sink?.message(request) };
}
