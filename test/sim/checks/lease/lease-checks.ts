/**
 * Checks the lease guarantees that clients see, against the simulator's true time.
 *
 * L1: a lease never expires early.
 * L2: a dead lease is never reported alive, and (L2-mirror) a live one is never reported missing.
 * L6: no checkpoint undercuts an acknowledged renewal.
 * L10: server-chosen ids are positive and unique.
 * L11: TimeToLive responses are within bounds.
 *
 * If a response could refer to several incarnations of an id, it must be valid for at least one.
 */
import type { ClientLeaseResponse } from '../../../../src/core/node/requests/response.ts';
import type { LeaseId } from '../../../../src/core/store/commands/command.ts';
import type { CallRecord } from '../../history.ts';
import { fail } from '../fail.ts';
import type { Incarnation, IncarnationEvents, Incarnations } from './incarnations.ts';

/** Tolerance for floating-point rounding. */
const epsilonMs = 0.01;

export interface LeaseCheckOptions {
  readonly electionTimeoutMs: number;
  /** Whether all clocks run at most 1/500 fast. Otherwise there are no timing guarantees. */
  readonly clocksInSpec: boolean;
}

type AliveReply = Extract<ClientLeaseResponse, { type: 'alive' }>;

export class LeaseChecks {
  readonly #incarnations: Incarnations;
  readonly #options: LeaseCheckOptions;
  /** For each TimeToLive request in flight, the incarnation and its guaranteed lifetime when the request was sent. */
  readonly #ttlQueries = new Map<number, { readonly incarnation: Incarnation; readonly guaranteedUntilMs: number }>();
  readonly #chosenIds = new Set<LeaseId>();
  acks = 0;
  expiries = 0;
  revokes = 0;

  constructor(incarnations: Incarnations, options: LeaseCheckOptions) {
    this.#incarnations = incarnations;
    this.#options = options;
  }

  applied({ ended, checkpointed }: IncarnationEvents, nowMs: number): void {
    for (const incarnation of ended) {
      if (incarnation.cause === 'revoke') this.revokes++;
      else if (incarnation.cause === 'expire') this.#checkExpiry(incarnation);
    }
    if (!this.#options.clocksInSpec) return;
    for (const incarnation of checkpointed) {
      this.#checkCheckpoint(incarnation, incarnation.remainingMs, 'is recorded', nowMs);
    }
  }

  called({ number, call }: CallRecord): void {
    if (call.type === 'command' && call.command.type === 'grant' && call.serverId) {
      const { id } = call.command;
      if (id <= 0n) fail('L10', `a member chose the id ${id}`);
      if (this.#chosenIds.has(id)) fail('L10', `the id ${id} was chosen twice`);
      this.#chosenIds.add(id);
    }
    if (call.type !== 'timeToLive') return;
    const incarnation = this.#incarnations.alive.get(call.id);
    if (incarnation !== undefined) {
      this.#ttlQueries.set(number, { incarnation, guaranteedUntilMs: incarnation.guaranteedUntilMs });
    }
  }

  /** Returns the renewed incarnation, if the call was a keep-alive and the incarnation is unambiguous. */
  responded(record: CallRecord): Incarnation | undefined {
    const { call, result, number } = record;
    const query = this.#ttlQueries.get(number);
    this.#ttlQueries.delete(number);
    if (result?.type !== 'lease' || (call.type !== 'keepAlive' && call.type !== 'timeToLive')) return undefined;
    const fromMs = record.receivedMs ?? record.sentMs;
    const toMs = record.endedMs as number;
    if (result.response.type === 'gone') this.#checkNotFound(call.id, fromMs, toMs);
    else if (call.type === 'keepAlive') return this.#checkRenewal(call.id, result.response, fromMs, toMs);
    else this.#checkTimeToLive(call.id, result.response, fromMs, toMs, query);
    return undefined;
  }

  // ── L1 ──

  #checkExpiry(incarnation: Incarnation): void {
    this.expiries++;
    if (!this.#options.clocksInSpec) return;
    const { id, grantedAtMs, grantedMs, guaranteedUntilMs } = incarnation;
    const endedMs = incarnation.endedMs as number;
    if (endedMs < guaranteedUntilMs - epsilonMs) {
      fail('L1', `lease ${id} expired at ${endedMs}, promised until ${guaranteedUntilMs}`);
    }
    if (endedMs < grantedAtMs + grantedMs - epsilonMs) {
      fail('L1', `lease ${id}, granted ${grantedMs} ms at ${grantedAtMs}, expired at ${endedMs}`);
    }
  }

  /** Checks a successful keep-alive that its member received at `fromMs`. */
  #checkRenewal(id: LeaseId, { grantedMs }: AliveReply, fromMs: number, toMs: number): Incarnation | undefined {
    this.acks++;
    const incarnations = this.#candidates(id, grantedMs, fromMs, toMs, 'L2');
    const guaranteedUntilMs = fromMs + grantedMs;
    const ends = incarnations.map((incarnation) =>
      incarnation.cause === 'expire' ? (incarnation.endedMs as number) : Number.POSITIVE_INFINITY,
    );
    if (this.#options.clocksInSpec && Math.max(...ends) < guaranteedUntilMs - epsilonMs) {
      fail('L1', `lease ${id} expired at ${Math.max(...ends)}, a keep-alive promised it until ${guaranteedUntilMs}`);
    }
    if (incarnations.length > 1) return undefined;
    const incarnation = incarnations[0] as Incarnation;
    incarnation.guaranteedUntilMs = Math.max(incarnation.guaranteedUntilMs, guaranteedUntilMs);
    // L6: the TTL that a new leader would take from an uncleared checkpoint must cover the renewal.
    if (this.#options.clocksInSpec && incarnation.endedMs === undefined && incarnation.remainingMs > 0) {
      this.#checkCheckpoint(incarnation, incarnation.remainingMs, 'is still checkpointed after a keep-alive', toMs);
    }
    return incarnation;
  }

  /** L6. A leader promoted at `sinceMs` may expire the lease as early as `remainingMs` later. */
  #checkCheckpoint(incarnation: Incarnation, remainingMs: number, how: string, sinceMs: number): void {
    if (sinceMs + remainingMs < incarnation.guaranteedUntilMs - epsilonMs) {
      fail(
        'L6',
        `${remainingMs} ms of lease ${incarnation.id} ${how} at ${sinceMs}, which is promised until ${incarnation.guaranteedUntilMs}`,
      );
    }
  }

  // ── L2 and its mirror ──

  /** Returns the incarnations that a response "alive, with this TTL" could refer to. Fails if there is none. */
  #candidates(id: LeaseId, grantedMs: number, fromMs: number, toMs: number, invariant: string): Incarnation[] {
    const incarnations = this.#incarnations.overlapping(id, fromMs, toMs);
    if (incarnations.length === 0) {
      fail(invariant, `lease ${id} was reported alive, but was dead throughout the request from ${fromMs} to ${toMs}`);
    }
    const matching = incarnations.filter((incarnation) => incarnation.grantedMs === grantedMs);
    if (matching.length === 0) {
      fail(
        'L11',
        `lease ${id} was reported with a TTL of ${grantedMs} ms, but was granted ${incarnations.map((incarnation) => incarnation.grantedMs).join(' or ')}`,
      );
    }
    return matching;
  }

  #checkNotFound(id: LeaseId, fromMs: number, toMs: number): void {
    const alive = this.#incarnations
      .overlapping(id, fromMs, toMs)
      .find((incarnation) => incarnation.grantedAtMs < fromMs && incarnation.endedFromMs > toMs);
    if (alive !== undefined) {
      fail(
        'L2-mirror',
        `lease ${id} was not found by a request from ${fromMs} to ${toMs}, but has been live since ${alive.grantedAtMs}`,
      );
    }
  }

  // ── L11 ──

  #checkTimeToLive(
    id: LeaseId,
    { grantedMs, remainingMs }: AliveReply,
    fromMs: number,
    toMs: number,
    query: { readonly incarnation: Incarnation; readonly guaranteedUntilMs: number } | undefined,
  ): void {
    const incarnations = this.#candidates(id, grantedMs, fromMs, toMs, 'L11');
    if (remainingMs > grantedMs + this.#options.electionTimeoutMs + 2) {
      fail('L11', `lease ${id} of ${grantedMs} ms was reported to have ${remainingMs} ms remaining`);
    }
    if (
      query === undefined ||
      !this.#options.clocksInSpec ||
      incarnations.length > 1 ||
      incarnations[0] !== query.incarnation
    ) {
      return;
    }
    // The response must reflect every renewal acknowledged before the request was sent.
    if (remainingMs < query.guaranteedUntilMs - toMs - 1 - epsilonMs) {
      fail(
        'L11',
        `lease ${id} was reported to have ${remainingMs} ms remaining at ${toMs}, but is guaranteed until ${query.guaranteedUntilMs}`,
      );
    }
  }
}
