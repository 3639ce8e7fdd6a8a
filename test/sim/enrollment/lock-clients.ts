/** Clients that lock across a loss of history, and check the wait (S16) and the tokens (S17) of the recovery. */

import type { ProposalResponse } from '../../../src/core/node/requests/response.ts';
import type { Command } from '../../../src/core/store/commands/command.ts';
import { Violation } from '../violation.ts';
import type { Machine } from './machine.ts';
import { must } from './must.ts';
import type { World } from './world.ts';

const pollMs = 250;
const timeoutMs = 2_000;

function pickServing({ machines, prng }: World): Machine | undefined {
  const serving = machines.filter(({ serves, host }) => serves && !host.paused);
  return serving.length === 0 ? undefined : prng.pick(serving);
}

/** Repeats the command until it succeeds, and returns its revision. Throws a `Violation` after `withinMs`. */
async function write(world: World, createCommand: () => Command, withinMs: number): Promise<number> {
  let revision: number | undefined;
  const reply = (response: ProposalResponse): void => {
    if (response.type === 'outcome' && response.outcome.ok) revision ??= response.outcome.revision;
  };
  for (const endMs = world.timeline.nowMs + withinMs; revision === undefined;) {
    if (world.timeline.nowMs > endMs) throw new Violation('V15', `a ${createCommand().type} took over ${withinMs} ms`);
    pickServing(world)?.node?.enqueue({ type: 'propose', command: createCommand(), timeoutMs, reply });
    await world.driver.advance(pollMs);
  }
  return revision;
}

const newLeaseId = ({ prng }: World): bigint => (prng.uint64() >> 1n) | 1n;

/** Takes a lock of its own under a new lease, and returns the token and the lease. */
export async function takeLock(world: World, ttlMs: number, withinMs: number) {
  let id = 0n;
  const createCommand = (): Command => {
    id = newLeaseId(world);
    const key = Buffer.from(`lock/${id.toString(16)}`);
    const put = {
      type: 'put',
      key,
      value: key,
      lease: id,
      prevKv: false,
      ignoreValue: false,
      ignoreLease: false,
    } as const;
    return { type: 'txn', compares: [], success: [put], failure: [], leases: [{ id, ttlMs }] };
  };
  return { token: await write(world, createCommand, withinMs), id };
}

/** A holder like Go's mutex, which believes in its lock for as long as it can renew its lease. */
export class LostHolder {
  readonly ttlMs: number;
  /** Until this time, it believes in its lock. */
  believesUntilMs = 0;
  readonly #world: World;
  #lease: bigint | undefined;

  constructor(world: World) {
    this.#world = world;
    this.ttlMs = world.prng.pick([15_000, 25_000, 70_000]);
  }

  /** Leaves a trace of the TTL in the history that will survive: a lock that has ended, or an idle session. */
  async prepare(): Promise<void> {
    const world = this.#world;
    if (world.prng.chance(0.5)) {
      const { id } = await takeLock(world, this.ttlMs, 20_000);
      // A response may be lost, and the repeated revoke then fails.
      const revoke = { type: 'propose', command: { type: 'revoke', id }, timeoutMs, reply: () => undefined } as const;
      must(world.leader?.node).enqueue(revoke);
    } else {
      const createGrant = (): Command => {
        this.#lease = newLeaseId(world);
        return { type: 'grant', id: this.#lease, ttlMs: this.ttlMs };
      };
      await write(world, createGrant, 20_000);
    }
    await world.driver.advance(3_000);
  }

  /** Call when the history ends in which it has acquired its lock. */
  onLoss(): void {
    this.believesUntilMs = this.#world.timeline.nowMs + this.ttlMs;
    this.#renew();
  }

  #renew(): void {
    const { timeline } = this.#world;
    const sentMs = timeline.nowMs;
    if (this.#lease === undefined || sentMs > this.believesUntilMs) return;
    pickServing(this.#world)?.node?.enqueue({
      type: 'leaseQuery',
      kind: 'keepAlive',
      id: this.#lease,
      timeoutMs,
      reply: ({ type }) => {
        if (type === 'alive') this.believesUntilMs = Math.max(this.believesUntilMs, sentMs + this.ttlMs);
      },
    });
    timeline.after(4 * pollMs, () => this.#renew());
  }

  /** Asks for a lock until it is granted. That must be after this holder has given up, and within `withinMs`. */
  async awaitSuccessor(withinMs: number): Promise<void> {
    await takeLock(this.#world, 2_000, withinMs);
    // The lock was granted at most one poll ago.
    if (this.#world.timeline.nowMs < this.believesUntilMs) {
      throw new Violation('S16', `a lock was granted while a lost one with a TTL of ${this.ttlMs} ms may be held`);
    }
  }
}
