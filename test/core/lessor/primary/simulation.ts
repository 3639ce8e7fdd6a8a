/**
 * Simulates three primaries over a minimal Raft, with arbitrary elections, partial replication, lost responses, stale
 * leaders, slow applies, and clocks that stop or run fast by ρ. As in `test/model`, an entry takes effect when it is
 * *chosen*, that is, stored on a quorum. L1, L2, L2-mirror (a live lease is never reported gone) and L6 are checked
 * against the chosen entries. After the faults end, L4 must hold and every query must have a response.
 */
import { Prng } from '../../../../src/base/prng.ts';
import { LessorClock } from '../../../../src/core/lessor/primary/clock.ts';
import { Primary } from '../../../../src/core/lessor/primary/primary.ts';
import type { Command, LeaseId } from '../../../../src/core/store/commands/command.ts';
import { FakeLeaseTable } from './fake-table.ts';

interface SimEntry {
  readonly term: number;
  /** Undefined for the empty entry that opens a term. */
  readonly command: Command | undefined;
  /** For a grant, when its client sent it. */
  readonly sentMs: number;
}
interface SentQuery {
  readonly id: LeaseId;
  readonly kind: 'keepAlive' | 'timeToLive';
  readonly sentMs: number;
  /** The incarnation that was live when the query was sent. */
  readonly liveAtSend: number | undefined;
  /** The number of revocations before the query was sent. */
  readonly revokedAtSend: number;
}
interface Round {
  readonly term: number;
  readonly upTo: number;
  readonly index: number;
}

const noopObserver = { onGranted: () => {}, onRevoked: () => {}, onCheckpointed: () => {}, onCleared: () => {} };

class Member {
  term = 0;
  isLeader = false;
  log: SimEntry[] = [];
  commit = 0;
  applied = 0;
  readonly table = new FakeLeaseTable();
  readonly clock = new LessorClock();
  primary: Primary<SentQuery>;
  monoMs: number;
  rate = 1;
  ticket = 0;
  match = new Map<Member, number>();
  /** Round confirmations in transit to this member. */
  rounds: Round[] = [];
  /** Decided and not yet proposed. */
  outbox: Command[] = [];
  /** The length of its log when it sent TTLs to a successor. */
  ttlsSentAt = -1;

  constructor(monoMs: number) {
    this.monoMs = monoMs;
    this.primary = this.#newPrimary();
    this.clock.advance(monoMs);
  }
  /** Discards the volatile state. */
  restart(): void {
    this.primary = this.#newPrimary();
  }
  #newPrimary(): Primary<SentQuery> {
    // No guarantee may depend on the grace period, so there is none.
    return new Primary({ graceMs: 0 }, this.table, this.clock.leaseMs);
  }
  get isPrimary(): boolean {
    return this.isLeader && this.primary.term === this.term;
  }
}

/** A violated invariant, named in the message. */
export class InvariantViolation extends Error {}

export class PrimarySimulation {
  readonly #prng: Prng;
  readonly #members: Member[];
  readonly #electionRate: number;
  #nowMs = 0;
  /** The chosen entries. `#chosenTable` is the result of applying them. */
  #chosen: SimEntry[] = [];
  readonly #chosenTable = new FakeLeaseTable();
  /** The earliest legal expiry time of each incarnation. */
  readonly #earliestExpiryMs = new Map<number, number>();
  readonly #revoked: number[] = [];
  /** The index of each incarnation's grant. */
  readonly #grantedAt = new Map<number, number>();
  /** The last checkpoint of each stamp. */
  readonly #checkpoints = new Map<number, number>();
  #queryCount = 0;
  #responseCount = 0;
  /** Event counts, which show that the simulation reaches the interesting cases. */
  readonly coverage = {
    alive: 0,
    gone: 0,
    expired: 0,
    clears: 0,
    checkpoints: 0,
    dropped: 0,
    elections: 0,
    transfers: 0,
    transfersUsed: 0,
  };

  constructor(seed: number) {
    this.#prng = new Prng(seed, 'primary-world');
    this.#electionRate = this.#prng.pick([0.004, 0.01, 0.04]);
    this.#members = [0, 1, 2].map(() => new Member(this.#prng.below(1e9)));
  }

  run(steps: number): void {
    this.#elect();
    for (let i = 0; i < steps; i++) this.#step();
    this.#heal();
  }

  #step(): void {
    const prng = this.#prng;
    const roll = prng.unit();
    const leaders = this.#members.filter((member) => member.isLeader);
    const leader = leaders.length === 0 ? undefined : prng.pick(leaders);
    if (roll < this.#electionRate) this.#elect();
    else if (roll < 0.16) this.#passTime();
    else if (roll < 0.18) for (const member of this.#members) member.rate = prng.pick([0, 0.7, 1, 1.002, 1.002]);
    else if (leader === undefined) this.#elect();
    else if (roll < 0.21) this.#propose(leader, this.#grant());
    else if (roll < 0.22) this.#revoke(leader);
    else if (roll < 0.36) this.#query(leader);
    else if (roll < 0.46) this.#append(leader, this.#other(leader), prng.chance(0.8));
    else if (roll < 0.55) this.#round(leader, this.#other(leader));
    else if (roll < 0.63) this.#deliverRound(leader);
    else if (roll < 0.7) this.#apply(prng.pick(this.#members), prng.between(1, 4));
    else if (roll < 0.77) this.#respond(leader);
    else if (roll < 0.84) this.#decide(leader);
    else if (roll < 0.88) this.#flush(leader);
    else if (roll < 0.895) this.#transfer(leader, this.#other(leader));
    else if (roll < 0.9) this.#restart(prng.pick(this.#members));
    else this.#turn(leader);
  }

  /** Runs one fault-free turn: replicate, apply, respond and decide. */
  #turn(leader: Member): void {
    const follower = this.#other(leader);
    this.#flush(leader);
    this.#append(leader, follower, true, leader.log.length);
    this.#round(leader, follower);
    this.#deliverRound(leader);
    this.#apply(leader, 1_000);
    this.#respond(leader);
    if (leader.isLeader) this.#decide(leader);
  }

  #other(member: Member): Member {
    return this.#prng.pick(this.#members.filter((other) => other !== member));
  }
  #id(): LeaseId {
    return BigInt(this.#prng.between(1, 3));
  }
  #grant(): Command {
    return { type: 'grant', id: this.#id(), ttlMs: this.#prng.pick([50, 3_000, 6_000, 9_000, 40_000, 40_000]) };
  }

  // ── Raft ───────────────────────────────────────────────────────────────────────────────────────────────────────────

  #observeTerm(member: Member, term: number): void {
    if (term <= member.term) return;
    member.term = term;
    this.#demote(member);
  }
  /** Raises both members to the newer of their terms. */
  #exchangeTerms(one: Member, other: Member): void {
    this.#observeTerm(one, other.term);
    this.#observeTerm(other, one.term);
  }
  #demote(member: Member): void {
    member.isLeader = false;
    member.ttlsSentAt = -1;
    member.outbox = [];
    member.rounds = [];
    this.#responseCount += member.primary.demote().length;
  }
  #elect(candidate = this.#prng.pick(this.#members)): void {
    const voter = this.#other(candidate);
    const last = (member: Member): number => member.log.at(-1)?.term ?? 0;
    const upToDate =
      last(candidate) > last(voter) || (last(candidate) === last(voter) && candidate.log.length >= voter.log.length);
    if (!upToDate) return;
    const term = Math.max(candidate.term, voter.term) + 1;
    this.#observeTerm(candidate, term);
    this.#observeTerm(voter, term);
    candidate.isLeader = true;
    candidate.match = new Map();
    this.coverage.elections++;
    candidate.log.push({ term, command: undefined, sentMs: this.#nowMs });
  }
  #propose(leader: Member, command: Command): void {
    leader.log.push({ term: leader.term, command, sentMs: this.#nowMs });
    leader.primary.onProposed(command, leader.log.length, leader.term);
  }
  #append(leader: Member, follower: Member, isAcked: boolean, length = this.#prng.between(0, leader.log.length)): void {
    this.#exchangeTerms(leader, follower);
    if (!leader.isLeader) return;
    // Entries are made once, by one leader: the same last entry means the same log before it.
    if (length > 0 && follower.log[length - 1] !== leader.log[length - 1]) follower.log = leader.log.slice(0, length);
    follower.commit = Math.max(follower.commit, Math.min(leader.commit, length));
    if (leader.log[length - 1]?.term === leader.term) this.#choose(leader.log.slice(0, length));
    if (!isAcked) return;
    const match = Math.max(leader.match.get(follower) ?? 0, length);
    leader.match.set(follower, match);
    if (leader.log[match - 1]?.term === leader.term) leader.commit = Math.max(leader.commit, match);
  }

  /** Marks entries as stored on a quorum, and checks their effects. */
  #choose(log: SimEntry[]): void {
    const commonLength = Math.min(log.length, this.#chosen.length);
    if (log[commonLength - 1] !== this.#chosen[commonLength - 1]) {
      throw new InvariantViolation('the toy Raft chose two entries for one index');
    }
    for (const entry of log.slice(this.#chosen.length)) {
      this.#chosen.push(entry);
      const { command } = entry;
      if (command === undefined) continue;
      if (command.type === 'checkpoint') this.#checkCheckpoints(command);
      const revoked = this.#chosenTable.apply(command, entry.term, noopObserver);
      for (const incarnation of revoked) {
        const earliestMs = this.#earliestExpiryMs.get(incarnation) ?? 0;
        if (command.type === 'expire' && this.#nowMs < earliestMs) {
          throw new InvariantViolation(`L1: incarnation ${incarnation} expired ${earliestMs - this.#nowMs} ms early`);
        }
        this.#revoked.push(incarnation);
      }
      if (command.type === 'expire') {
        this.coverage.expired += revoked.length;
        this.coverage.dropped += command.leases.length - revoked.length;
      }
      if (command.type === 'clear') this.coverage.clears++;
      if (command.type === 'grant') {
        const incarnation = this.#chosenTable.incarnationAt(this.#chosenTable.slotOf(command.id));
        if (this.#grantedAt.has(incarnation)) continue;
        this.#grantedAt.set(incarnation, this.#chosen.length);
        this.#earliestExpiryMs.set(
          incarnation,
          Math.max(this.#earliestExpiryMs.get(incarnation) ?? 0, entry.sentMs + command.ttlMs),
        );
      }
    }
  }
  #checkCheckpoints(command: Extract<Command, { type: 'checkpoint' }>): void {
    for (const { id, stamp, remainingMs } of command.leases) {
      const slot = this.#chosenTable.slotOf(id);
      if (slot < 0 || this.#chosenTable.stampAt(slot) !== stamp) continue;
      this.coverage.checkpoints++;
      if (remainingMs < 1 || remainingMs > this.#chosenTable.grantedMsAt(slot)) {
        throw new InvariantViolation('L6: 1 <= R <= granted');
      }
      if (remainingMs > (this.#checkpoints.get(stamp) ?? Number.POSITIVE_INFINITY)) {
        throw new InvariantViolation('L6: a checkpoint increased');
      }
      this.#checkpoints.set(stamp, remainingMs);
    }
  }

  /**
   * Sends TTLs to a follower, which is often elected next. Otherwise the leader may abort the transfer with an empty
   * entry.
   */
  #transfer(leader: Member, follower: Member): void {
    if (!leader.isPrimary) return;
    const end = { index: leader.log.length, term: leader.log.at(-1)?.term ?? 0 };
    const ttls = [...leader.primary.exportTtls(leader.clock.leaseMs)];
    const known = ttls.map(({ slot, ...ttl }) => ({ ...ttl, slot: follower.table.slotOf(leader.table.idAt(slot)) }));
    leader.ttlsSentAt = leader.log.length;
    this.coverage.transfers++;
    if (this.#prng.chance(0.9)) this.#append(leader, follower, true, leader.log.length);
    const received = known.filter(({ slot }) => slot >= 0);
    follower.primary.remainingTtls.receiveTransfer(end, received, follower.clock.leaseMs);
    if (this.#prng.chance(0.6)) {
      this.#elect(follower);
    } else if (leader.isLeader && this.#prng.chance(0.8)) {
      leader.log.push({ term: leader.term, command: undefined, sentMs: this.#nowMs });
    }
  }
  #restart(member: Member): void {
    this.#demote(member);
    member.restart();
  }

  // ── the node's part ────────────────────────────────────────────────────────────────────────────────────────────────

  #apply(member: Member, count: number): void {
    for (let i = 0; i < count && member.applied < member.commit; i++) {
      const entry = member.log[member.applied++] as SimEntry;
      this.#applyEntry(member, entry);
    }
    member.primary.appliedTo(member.applied, member.clock.leaseMs);
  }
  #applyEntry(member: Member, { term, command }: SimEntry): void {
    const { primary, clock } = member;
    if (command === undefined) {
      if (!member.isLeader || term !== member.term || primary.term === term) return;
      const before = { index: member.applied - 1, term: member.log[member.applied - 2]?.term ?? 0 };
      primary.promote(term, before, clock.leaseMs, clock.dueMs);
      if (primary.remainingTtls.hasTransfer) this.coverage.transfersUsed++;
      while (!primary.continuePromotion(clock.leaseMs));
      return;
    }
    const observer = {
      onGranted: (slot: number) => primary.onGranted(slot, clock.leaseMs),
      onRevoked: (slot: number) => primary.onRevoked(slot),
      onCheckpointed: (slot: number) => primary.onCheckpointed(slot, clock.leaseMs),
      onCleared: (slot: number) => primary.onCleared(slot),
    };
    const followerObserver = { ...noopObserver, onCheckpointed: observer.onCheckpointed };
    member.table.apply(command, term, primary.term === undefined ? followerObserver : observer);
    if (command.type === 'revoke') primary.onRevokeApplied(command.id);
    if (command.type === 'expire' || command.type === 'checkpoint' || command.type === 'clear') {
      primary.onCommandApplied(command);
    }
  }
  #revoke(leader: Member): void {
    const id = this.#id();
    this.#propose(leader, { type: 'revoke', id });
  }
  #query(leader: Member): void {
    const id = this.#id();
    const slot = this.#chosenTable.slotOf(id);
    const kind = this.#prng.chance(0.9) ? 'keepAlive' : 'timeToLive';
    // A client can know of the grant only once some member knows that it is committed.
    const incarnation = slot < 0 ? 0 : this.#chosenTable.incarnationAt(slot);
    const known = Math.max(...this.#members.map(({ commit }) => commit));
    const liveAtSend = slot >= 0 && (this.#grantedAt.get(incarnation) ?? 0) <= known ? incarnation : undefined;
    const key: SentQuery = { id, kind, sentMs: this.#nowMs, liveAtSend, revokedAtSend: this.#revoked.length };
    this.#queryCount++;
    leader.primary[kind === 'keepAlive' ? 'renew' : kind]({
      key,
      kind,
      id,
      ticket: ++leader.ticket,
      receiptMs: leader.clock.leaseMs,
    });
  }
  #round(leader: Member, follower: Member): void {
    const round = { term: leader.term, upTo: leader.ticket, index: leader.commit };
    this.#exchangeTerms(leader, follower);
    if (!leader.isLeader) return;
    leader.rounds.push(round);
  }
  #deliverRound(leader: Member): void {
    const round = leader.rounds.splice(this.#prng.below(leader.rounds.length), 1)[0];
    if (round !== undefined && round.term === leader.term) leader.primary.confirmRound(round.upTo, round.index);
  }
  #respond(leader: Member): void {
    if (!leader.isPrimary || leader.commit <= leader.ttlsSentAt) return;
    leader.primary.commitTo(leader.commit);
    for (const { key, response } of leader.primary.takeResponses(leader.clock.leaseMs)) {
      this.#responseCount++;
      const liveSlot = this.#chosenTable.slotOf(key.id);
      if (response.type === 'gone') {
        this.coverage.gone++;
        if (liveSlot >= 0 && this.#chosenTable.incarnationAt(liveSlot) === key.liveAtSend) {
          throw new InvariantViolation('L2-mirror: "gone" for a lease that was live throughout');
        }
        continue;
      }
      if (key.kind === 'timeToLive') continue;
      this.coverage.alive++;
      const incarnation = leader.table.incarnationAt(leader.table.slotOf(key.id));
      if (this.#revoked.indexOf(incarnation) >= 0 && this.#revoked.indexOf(incarnation) < key.revokedAtSend) {
        throw new InvariantViolation('L2: a renewal of a lease that was revoked before it was sent');
      }
      this.#earliestExpiryMs.set(
        incarnation,
        Math.max(this.#earliestExpiryMs.get(incarnation) ?? 0, key.sentMs + response.remainingMs),
      );
      if (this.#revoked.includes(incarnation) && this.#nowMs < key.sentMs + response.remainingMs) {
        this.#checkLate(incarnation);
      }
    }
  }
  /** An acknowledgement after the lease's removal was chosen is legal for a revoke, but not for an expire. */
  #checkLate(incarnation: number): void {
    const byExpire = this.#expiredIncarnations.has(incarnation);
    if (byExpire) {
      throw new InvariantViolation(`L1: incarnation ${incarnation} was acknowledged after its expire was chosen`);
    }
  }
  get #expiredIncarnations(): Set<number> {
    const table = new FakeLeaseTable();
    const incarnations = new Set<number>();
    for (const { command, term } of this.#chosen) {
      if (command === undefined) continue;
      for (const incarnation of table.apply(command, term, noopObserver)) {
        if (command.type === 'expire') incarnations.add(incarnation);
      }
    }
    return incarnations;
  }
  #decide(leader: Member): void {
    if (!leader.isPrimary) return;
    const commands = leader.primary.decide(leader.clock.leaseMs, leader.clock.dueMs);
    // Sometimes Raft is busy and drops the remaining commands.
    const taken = this.#prng.chance(0.15) ? this.#prng.below(commands.length + 1) : commands.length;
    for (const command of commands.slice(taken)) leader.primary.onProposalDropped(command);
    leader.outbox.push(...commands.slice(0, taken));
    if (this.#prng.chance(0.6)) this.#flush(leader);
  }
  #flush(leader: Member): void {
    for (const command of leader.outbox.splice(0)) this.#propose(leader, command);
  }

  // ── time ───────────────────────────────────────────────────────────────────────────────────────────────────────────

  #passTime(): void {
    const prng = this.#prng;
    let ms = prng.pick([1, 20, 300, 2_000, 7_000]) * (0.5 + prng.unit());
    // Often stop just before a deadline, where the guarantees have the least margin.
    const member = prng.pick(this.#members);
    const waits = [...this.#earliestExpiryMs.values()]
      .map((earliestMs) => earliestMs - this.#nowMs)
      .filter((wait) => wait > 0);
    if (prng.chance(0.4) && waits.length > 0 && member.rate > 0) {
      ms = Math.min(20_000, prng.pick(waits) - prng.unit() * 3);
    }
    if (ms > 0) this.#advance(ms);
  }
  #advance(ms: number): void {
    this.#nowMs += ms;
    for (const member of this.#members) {
      const stall = this.#prng.chance(0.05);
      const endMs = member.monoMs + ms * member.rate;
      // Many turns in which nothing else happened, or one long stall.
      while (!stall && member.monoMs + 250 < endMs) {
        member.monoMs += 250;
        member.clock.advance(member.monoMs);
      }
      member.monoMs = endMs;
      member.clock.advance(endMs);
    }
  }

  // ── recovery ──

  /** Ends all faults, and checks that every query gets a response and every lease expires. */
  #heal(): void {
    for (const member of this.#members) member.rate = 1;
    let leader = this.#members[0] as Member;
    for (const member of this.#members) {
      this.#observeTerm(member, Math.max(...this.#members.map(({ term }) => term)) + 1);
    }
    for (let i = 0; i < 100 && !leader.isLeader; i++) {
      leader = this.#prng.pick(this.#members);
      this.#elect(leader);
    }
    const ids = this.#chosenTable.ids;
    for (const id of ids) {
      const query = { id, kind: 'keepAlive' as const, sentMs: this.#nowMs, liveAtSend: undefined, revokedAtSend: 0 };
      this.#queryCount++;
      leader.primary.renew({
        key: query,
        kind: 'keepAlive',
        id,
        ticket: ++leader.ticket,
        receiptMs: leader.clock.leaseMs,
      });
    }
    for (let turn = 0; turn < 190; turn++) {
      for (const member of this.#members) {
        if (member === leader) continue;
        this.#append(leader, member, true, leader.log.length);
        this.#round(leader, member);
        this.#deliverRound(leader);
      }
      for (const member of this.#members) this.#apply(member, 1_000);
      this.#respond(leader);
      if (leader.isPrimary) leader.outbox.push(...leader.primary.decide(leader.clock.leaseMs, leader.clock.dueMs));
      this.#flush(leader);
      if (turn === 10 && this.#queryCount !== this.#responseCount) {
        throw new InvariantViolation(`${this.#queryCount} queries were sent, ${this.#responseCount} answered`);
      }
      this.#advance(turn < 10 ? 1 : 240);
    }
    if (this.#chosenTable.count > 0) {
      throw new InvariantViolation(`L4: ${this.#chosenTable.count} leases outlived their TTL by seconds`);
    }
    const { backlog, expiresInFlight, clearsInFlight, blockedLeases } = leader.primary.stats();
    if (backlog + expiresInFlight + clearsInFlight + blockedLeases > 0) {
      throw new InvariantViolation('L7: something is still pending');
    }
  }
}
