/**
 * Checks V13 with a model of a session of etcd's Go client with default settings. The client examines its leases every
 * 500 ms, and renews one from a third of the TTL after the last response until the next response arrives. It opens a
 * new stream 500 ms after an error.
 *
 * The model is stricter than the real client: it gives up exactly one TTL after the last response, its other calls make
 * the choice of the next endpoint random, and it requires a leader, so that "no leader" ends the session.
 */
import { Prng } from '../../../src/base/prng.ts';
import type { SimMember } from '../cluster/member.ts';
import type { CallRecord } from '../history.ts';
import type { Simulation } from '../simulation.ts';
import { Violation } from '../violation.ts';

const ttlMs = 5_000;
const periodMs = 500;
const requestTimeoutMs = 7_000;
/** Sessions begin within two seconds from this time, when the cluster has a leader. */
const beginMs = 2_000;

interface Stream {
  readonly member: SimMember;
  /** Responses arrive in the order of these requests. */
  readonly pending: CallRecord[];
}

export class StockSession {
  readonly #sim: Simulation;
  readonly #prng: Prng;
  readonly #id: bigint;
  #stream: Stream | undefined;
  #renewedMs = 0;

  constructor(sim: Simulation, number: number) {
    this.#sim = sim;
    this.#prng = new Prng(sim.plan.seed, `session ${number}`);
    this.#id = 5_000_000n + BigInt(number);
  }

  begin(): void {
    const { timeline, clients, members } = this.#sim;
    clients.disconnectListeners.add((member) => {
      if (this.#stream?.member === member) this.#reopenLater();
    });
    const grant = { type: 'command', command: { type: 'grant', id: this.#id, ttlMs }, serverId: false } as const;
    timeline.after(beginMs + 2_000 * this.#prng.unit(), () =>
      clients.call(0, this.#prng.pick(members), grant, requestTimeoutMs, ({ outcome }) => {
        if (outcome !== 'ok') this.#fail('its grant failed in a healthy cluster');
        this.#onRenewed();
        this.#open();
      }),
    );
  }

  /**
   * A member that is cut off refuses the stream (`server/api/interceptors/leader.ts`), and gRPC retries it once, at the
   * next endpoint.
   */
  #open(): void {
    const connected = this.#sim.members.filter(({ up }) => up);
    const first = this.#prng.below(connected.length);
    const member = [first, first + 1]
      .map((at) => connected[at % connected.length])
      .find((each) => each?.node?.health.isCutOff === false);
    if (member === undefined) this.#reopenLater();
    else {
      this.#stream = { member, pending: [] };
      this.#sendPeriodically(this.#stream);
    }
  }

  #reopenLater(): void {
    this.#stream = undefined;
    this.#sim.timeline.after(periodMs, () => this.#open());
  }

  #sendPeriodically(stream: Stream): void {
    const { isLoadRunning, nowMs, clients, timeline } = this.#sim;
    if (!isLoadRunning || stream !== this.#stream) return;
    if (nowMs > this.#renewedMs + ttlMs / 3) {
      const request = { type: 'keepAlive', id: this.#id } as const;
      stream.pending.push(
        clients.call(0, stream.member, request, requestTimeoutMs, (call) => this.#onCallEnded(stream, call)),
      );
    }
    timeline.after(periodMs, () => this.#sendPeriodically(stream));
  }

  #onCallEnded(stream: Stream, { result }: CallRecord): void {
    if (stream !== this.#stream) return;
    if (result?.type === 'unavailable' && result.reason === 'noLeader') this.#fail('a member reported no leader');
    if (result?.type !== 'lease') this.#reopenLater();
    else if (result.response.type === 'gone') this.#fail('its lease expired');
    while (stream.pending[0]?.outcome === 'ok') {
      stream.pending.shift();
      this.#onRenewed();
    }
  }

  #onRenewed(): void {
    const { nowMs, timeline } = this.#sim;
    this.#renewedMs = nowMs;
    timeline.after(ttlMs, () => {
      if (this.#sim.isLoadRunning && this.#renewedMs === nowMs) this.#fail('no response arrived for a whole TTL');
    });
  }

  #fail(reason: string): never {
    throw new Violation('V13', `the session of lease ${this.#id} at ${this.#stream?.member.name} was lost: ${reason}`);
  }
}
