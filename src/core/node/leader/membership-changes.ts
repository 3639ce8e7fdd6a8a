/**
 * Handles membership changes. A request reaches the leader as a command, but enters the log as a configuration entry
 * with the whole new member list. Raft allows one such entry at a time, so the leader queues the requests, and
 * validates each against the *latest* membership in its log, which may be newer than the *applied* one.
 *
 * A member that is added as a voter starts as a learner, and the leader promotes it once it has caught up. The leader
 * never removes itself, but transfers leadership, and the request is then sent to its successor.
 * Invariants: K3 (commands apply at most once), R15 (one voter change at a time), D5 (formats are declared before use),
 * V12 (membership changes eventually take effect).
 */
import { membershipDataFormat } from '../../../base/data-format.ts';
import { applyConfChange, type ChangeContext, nextAutoPromotion } from '../../raft/confchange/changer.ts';
import { applyClaim, type Claim, type ClaimRefusal } from '../../raft/confchange/claim.ts';
import type { ChangeRejection, MemberChange } from '../../raft/confchange/member-change.ts';
import {
  type ChangeOrigin,
  dataFormatOfMembership,
  decodeMembership,
  encodeMembership,
  type MemberDescriptor,
  type Membership,
} from '../../raft/confchange/membership.ts';
import { type Entry, type MemberId, NO_MEMBER, type Term } from '../../raft/entry.ts';
import type { Raft } from '../../raft/raft.ts';
import type { RaftStatus } from '../../raft/status.ts';
import type { StateMachine } from '../../state/state-machine.ts';
import type { Caller } from '../../store/commands/caller.ts';
import { decodeCommand } from '../../store/commands/codec.ts';
import type { NodeOptions } from '../options.ts';
import type { PeersPort } from '../ports.ts';
import type { Proposals } from '../requests/proposals.ts';
import { lacksFormat } from './format-gate.ts';
import type { MemberLists } from './member-lists.ts';
import { sendRejection } from './rejection.ts';

/** Requests beyond this number are rejected. */
const queuedMax = 64;
/** A newcomer replaces a member only after this many election timeouts without a response. */
const silentTimeoutsMin = 3;

interface ChangeRequest {
  readonly change: MemberChange;
  readonly origin: ChangeOrigin;
  readonly caller: Caller | undefined;
  /** The term in which the request arrived. After that term, its sender retries with the new leader. */
  readonly term: Term;
  /** Whether we have tried to transfer leadership, so that another leader can remove us. */
  transferAttempted: boolean;
}

type AttemptResult = 'proposed' | 'waiting' | ChangeRejection;

/** A member's published name, or else the one in the member list. It is '' for an added member that has not started. */
export function memberName({ memberAttributes }: StateMachine, { id, name }: MemberDescriptor): string {
  return memberAttributes.list().find((published) => published.id === id)?.name ?? name;
}

export class MembershipChanges {
  readonly #options: NodeOptions;
  readonly #raft: Raft;
  readonly #peers: PeersPort;
  readonly #proposals: Proposals;
  readonly #lists: MemberLists;
  #queue: ChangeRequest[] = [];

  constructor(raft: Raft, peers: PeersPort, proposals: Proposals, lists: MemberLists, options: NodeOptions) {
    this.#proposals = proposals;
    this.#options = options;
    this.#raft = raft;
    this.#peers = peers;
    this.#lists = lists;
  }

  /** Queues a request on the leader, from a local client or a follower. */
  enqueue(change: MemberChange, encoded: Uint8Array): void {
    const command = decodeCommand(encoded);
    // This does not happen, because this member has either encoded these bytes itself or decoded them before.
    if (command instanceof Error) return;
    const { origin, caller } = command;
    this.#queue.push({ change, origin, caller, term: this.#raft.term, transferAttempted: false });
  }

  /**
   * Proposes that a newcomer takes the place with its name (`claim.ts`), or returns why not. A claim is not queued,
   * because it rests on the newcomer's finding that the old member is gone, which would become outdated.
   */
  claim(claim: Claim, listedUrl: string | undefined, machine: StateMachine): ClaimRefusal | undefined {
    const status = this.#raft.status();
    const latest = this.#lists.latest(status);
    if (!status.canChangeConfiguration || status.leadTransferee !== NO_MEMBER || latest === undefined) return 'busy';
    const silentTicksMin = silentTimeoutsMin * this.#options.electionTicks;
    const next = applyClaim(latest, claim, {
      ...this.#changeContext(status, machine),
      listedUrl,
      nameOf: (member) => memberName(machine, member),
      isSilent: (id) =>
        status.followers.some(({ member, silentTicks }) => member === id && silentTicks >= silentTicksMin),
    });
    if (typeof next === 'string') return next;
    return this.#propose(next) ? undefined : 'busy';
  }

  /** Responds to the client that requested an applied configuration entry, if it is local. */
  onEntryApplied({ payload }: Entry, revision: number): void {
    const origin = decodeMembership(payload)?.change?.origin;
    if (origin !== undefined) {
      this.#proposals.resolve(origin, { ok: true, revision, result: { type: 'done', touched: 1 } });
    }
  }

  /** Proposes a learner's promotion, or else a queued request. Call it on the leader once per turn. */
  advance(machine: StateMachine): void {
    // No change is possible until the latest list is applied, so the applied one shows whether a promotion may be due.
    const hasLearnersToPromote = (this.#lists.applied?.change?.autoPromote.length ?? 0) > 0;
    if (this.#queue.length === 0 && !hasLearnersToPromote) return;
    this.#pruneQueue(machine);
    const status = this.#raft.status();
    const latest = this.#lists.latest(status);
    if (!status.canChangeConfiguration || status.leadTransferee !== NO_MEMBER || latest === undefined) return;
    const context = this.#changeContext(status, machine);
    const promotion = nextAutoPromotion(latest, context);
    if (promotion === undefined) this.#proposeNext(latest, context);
    else {
      // No client has requested this change, which the sequence number 0 in its origin shows.
      const next = applyConfChange(latest, promotion, context, { member: this.#raft.id, boot: 0, seq: 0 });
      if (typeof next !== 'string') this.#propose(next);
    }
  }

  /** Drops the requests that are outdated, and rejects those that are too many or unauthorized. */
  #pruneQueue({ authorizer }: StateMachine): void {
    this.#queue = this.#queue.filter(({ term }) => term === this.#raft.term);
    for (const request of this.#queue.splice(queuedMax)) this.#reject(request, 'overloaded');
    const isPermitted = ({ caller }: ChangeRequest): boolean => authorizer.checkRoot(caller) === undefined;
    for (const request of this.#queue.filter((each) => !isPermitted(each))) this.#reject(request, 'permissionDenied');
    this.#queue = this.#queue.filter(isPermitted);
  }

  /** Rejects invalid requests until one is proposed or has to wait. */
  #proposeNext(latest: Membership, context: ChangeContext): void {
    for (let request = this.#queue[0]; request !== undefined; request = this.#queue[0]) {
      const result = this.#attempt(request, latest, context);
      if (result === 'waiting') return;
      if (result !== 'proposed') this.#reject(request, result);
      this.#queue.shift();
      if (result === 'proposed') return;
    }
  }

  /** Proposes the request if that is possible now. Otherwise returns that it must wait, or the reason to reject it. */
  #attempt(request: ChangeRequest, latest: Membership, context: ChangeContext): AttemptResult {
    const { change, origin } = request;
    const next = applyConfChange(latest, change, context, origin);
    if (typeof next === 'string') return this.#judgeInvalid(next, latest);
    if (this.#hasOldMember(latest, dataFormatOfMembership(next))) return 'oldMember';
    if (change.action === 'remove' && change.member === this.#raft.id) return this.#handOverForRemoval(request);
    return this.#propose(next) ? 'proposed' : 'waiting';
  }

  #judgeInvalid(rejection: ChangeRejection, latest: Membership): AttemptResult {
    // A member that is too old for any change is reported first.
    if (this.#hasOldMember(latest, membershipDataFormat)) return 'oldMember';
    // A new leader does not yet know which followers are healthy, so the request waits instead of failing.
    const mayBecomeValid =
      rejection === 'unhealthy' && this.#raft.status().followers.some((each) => each.isHealthUnknown);
    return mayBecomeValid ? 'waiting' : rejection;
  }

  #hasOldMember({ members }: Membership, format: number): boolean {
    return members.some(({ id }) => lacksFormat(this.#peers, id, format));
  }

  /**
   * Starts a transfer to the best follower, which `NO_MEMBER` selects. The queue is not processed during a transfer, so
   * a second call means that it has failed. Then, or if none can start, no follower is healthy enough to take over.
   */
  #handOverForRemoval(request: ChangeRequest): AttemptResult {
    if (request.transferAttempted || !this.#raft.transferLeader(NO_MEMBER)) return 'unhealthy';
    request.transferAttempted = true;
    return 'waiting';
  }

  #propose(next: Membership): boolean {
    return this.#raft.propose('configuration', encodeMembership(next)).type === 'accepted';
  }

  #reject(request: ChangeRequest, reason: ChangeRejection | 'overloaded'): void {
    sendRejection(this.#raft.id, this.#proposals, this.#peers, request, reason);
  }

  #changeContext({ followers }: RaftStatus, machine: StateMachine): ChangeContext {
    const byId = new Map(followers.map((follower) => [follower.member, follower]));
    const isHealthy = (id: MemberId): boolean => byId.get(id)?.isHealthy === true;
    return {
      leader: this.#raft.id,
      isHealthy,
      isStable: (id) => isHealthy(id) && this.#peers.isSteady?.(id) !== false,
      isInSync: (id) => byId.get(id)?.isInSync === true,
      learnersMax: this.#options.learnersMax ?? 1,
      nameOf: this.#options.hasClusterFile === true ? (member) => memberName(machine, member) : undefined,
    };
  }
}
