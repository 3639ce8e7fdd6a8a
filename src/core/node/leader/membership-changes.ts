/**
 * Handles membership changes. A request reaches the leader as a command, but enters the log as a configuration entry
 * with the whole new member list. Raft allows one such entry at a time, so the leader queues the requests, and
 * validates each against the *latest* membership in its log, which may be newer than the *applied* one.
 *
 * A member that is added as a voter starts as a learner, and the leader promotes it once it has caught up. The leader
 * never removes itself, but transfers leadership, and the request is then sent to its successor.
 *
 * Two more jobs need the member list, so the class has three sections:
 *
 *     changes       on the leader     as above
 *     data format   on every member   during an upgrade, rejects with `oldMember` any command that a member's release
 *                                     cannot decode
 *     peers         on every member   passes the list to the transport
 *
 * Invariants: K3 (commands apply at most once), R15 (one voter change at a time), D5 (formats are declared before use),
 * V12 (membership changes eventually take effect).
 */
import { membershipDataFormat, oldestDataFormat } from '../../../base/data-format.ts';
import { applyConfChange, type ChangeContext, nextAutoPromotion } from '../../raft/confchange/changer.ts';
import { applyClaim, type Claim, type ClaimRefusal } from '../../raft/confchange/claim.ts';
import type { ChangeRejection, MemberChange } from '../../raft/confchange/member-change.ts';
import {
  type ChangeOrigin,
  type Configuration,
  dataFormatOfMembership,
  decodeMembership,
  encodeMembership,
  type MemberDescriptor,
  type Membership,
  membershipVersion,
} from '../../raft/confchange/membership.ts';
import { type Entry, type MemberId, NO_MEMBER, type Term } from '../../raft/entry.ts';
import type { Raft } from '../../raft/raft.ts';
import type { RaftStatus } from '../../raft/status.ts';
import type { StateMachine } from '../../state/state-machine.ts';
import type { Caller } from '../../store/commands/caller.ts';
import { decodeCommand, peekOrigin } from '../../store/commands/codec.ts';
import type { Command } from '../../store/commands/command.ts';
import { dataFormatOfCommand } from '../../store/commands/kinds.ts';
import type { NodeOptions } from '../options.ts';
import type { PeersPort } from '../ports.ts';
import type { Proposal, Proposals } from '../requests/proposals.ts';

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
  #queue: ChangeRequest[] = [];
  /** The data format of the applied state. Every member must store that state, and so supports the format. */
  #commonFormat = oldestDataFormat;
  /** Commands to reject in the next call of `advance`, because a member cannot decode them. */
  #unsupported: Pick<ChangeRequest, 'origin' | 'term'>[] = [];
  /** As of the last `advance`: the latest configuration in the log, and the applied membership, encoded and decoded. */
  #latest: Configuration | undefined;
  #appliedBytes: Uint8Array | undefined;
  #applied: Membership | undefined;

  constructor(raft: Raft, peers: PeersPort, proposals: Proposals, options: NodeOptions) {
    this.#proposals = proposals;
    this.#options = options;
    this.#raft = raft;
    this.#peers = peers;
  }

  /** Does what is due of all three jobs. Call it once per turn. */
  advance(machine: StateMachine): void {
    this.#commonFormat = Math.max(oldestDataFormat, machine.scalars.get('format'));
    if (machine.configuration !== this.#appliedBytes) this.#applied = decodeMembership(machine.configuration);
    for (const request of this.#unsupported.splice(0)) this.#reject(request, 'oldMember');
    if (this.#raft.role === 'leader') this.#processQueue(machine);
    const { configuration } = this.#raft;
    if (configuration !== this.#latest || machine.configuration !== this.#appliedBytes) {
      this.#updatePeers();
      this.#latest = configuration;
      this.#appliedBytes = machine.configuration;
    }
  }

  /** Raft has the latest membership only until its entry is compacted. By then, it is the applied one. */
  #latestMembership(status: RaftStatus): Membership | undefined {
    return status.membership ?? this.#applied;
  }

  // ── changes ──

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
    const latest = this.#latestMembership(status);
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

  /**
   * Drops the requests that are outdated, too many or unauthorized. Then proposes a learner's promotion, or else a
   * request.
   */
  #processQueue(machine: StateMachine): void {
    const { authorizer } = machine;
    if (this.#queue.length === 0 && !this.#applied?.change?.autoPromote.length) return;
    const { term } = this.#raft;
    this.#queue = this.#queue.filter((request) => request.term === term);
    for (const request of this.#queue.splice(queuedMax)) this.#reject(request, 'overloaded');
    const isPermitted = ({ caller }: ChangeRequest): boolean => authorizer.checkRoot(caller) === undefined;
    for (const request of this.#queue.filter((each) => !isPermitted(each))) this.#reject(request, 'permissionDenied');
    this.#queue = this.#queue.filter(isPermitted);
    const status = this.#raft.status();
    const latest = this.#latestMembership(status);
    if (!status.canChangeConfiguration || status.leadTransferee !== NO_MEMBER || latest === undefined) return;
    const context = this.#changeContext(status, machine);
    const promotion = nextAutoPromotion(latest, context);
    if (promotion !== undefined) {
      // No client has requested this change, which the sequence number 0 in its origin shows.
      this.#propose(applyConfChange(latest, promotion, context, { member: this.#raft.id, boot: 0, seq: 0 }));
    } else {
      this.#proposeNext(latest, context);
    }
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
    const isInvalid = typeof next === 'string';
    // An invalid change has no new member list to check. A member too old for any change is still reported first.
    const format = isInvalid ? membershipDataFormat : dataFormatOfMembership(next);
    if (latest.members.some(({ id }) => this.#lacksFormat(id, format))) return 'oldMember';
    // A new leader does not yet know which followers are healthy, so the request waits instead of failing.
    if (next === 'unhealthy' && this.#raft.status().followers.some((each) => each.isHealthUnknown)) return 'waiting';
    if (isInvalid) return next;
    if (change.action === 'remove' && change.member === this.#raft.id) return this.#handOverForRemoval(request);
    return this.#propose(next) ? 'proposed' : 'waiting';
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

  #propose(next: Membership | ChangeRejection): boolean {
    if (typeof next === 'string') return false;
    return this.#raft.propose('configuration', encodeMembership(next)).type === 'accepted';
  }

  #reject({ origin, term }: Pick<ChangeRequest, 'origin' | 'term'>, reason: ChangeRejection | 'overloaded'): void {
    const { member: to, boot, seq } = origin;
    const from = this.#raft.id;
    if (to === from) this.#proposals.reject([seq], term, reason);
    else this.#peers.send(to, { type: 'forwardRejection', from, to, term, boot, reason, seqs: [seq] });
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

  // ── data format ──

  /**
   * Whether the command must begin a batch, because `Proposer` looks only at the first command of each. That is so if
   * some member may be unable to decode it, and for a membership change, which `Proposer` must pass to `enqueue`.
   */
  needsFormatCheck(command: Command): boolean {
    return command.type === 'changeMember' || dataFormatOfCommand(command) > this.#commonFormat;
  }

  /**
   * Called on a follower with the first command of each batch that it has forwarded. A leader that is too old to decode
   * the command would drop it silently, so it is rejected here.
   */
  onForwarded({ command, seq, sentTerm }: Proposal, leader: MemberId): void {
    if (this.#lacksFormat(leader, dataFormatOfCommand(command))) this.#proposals.reject([seq], sentTerm, 'oldMember');
  }

  /** Whether a member cannot decode the command, which then must not enter the log. `advance` sends the rejection. */
  rejectIfUnsupported(command: Command, encoded: Uint8Array): boolean {
    if (!this.needsFormatCheck(command)) return false;
    const format = dataFormatOfCommand(command);
    const members = this.#latestMembership(this.#raft.status())?.members ?? [];
    const origin = peekOrigin(encoded);
    if (origin === undefined || !members.some(({ id }) => this.#lacksFormat(id, format))) return false;
    this.#unsupported.push({ origin, term: this.#raft.term });
    return true;
  }

  /** Whether the member's release is known not to support the data format. */
  #lacksFormat(member: MemberId, format: number): boolean {
    return (this.#peers.supportedFormat?.(member) ?? format) < format;
  }

  // ── peers ──

  /**
   * Passes the union of the applied and the latest membership to the transport. An unapplied removal may still be
   * truncated, and a quorum may need members whose addition is not applied yet. If both are unknown, the transport
   * keeps its initial list.
   */
  #updatePeers(): void {
    const members = new Map(this.#applied?.members.map((member) => [member.id, member]));
    const latest = this.#latestMembership(this.#raft.status());
    for (const member of latest?.members ?? []) members.set(member.id, member);
    if (members.size > 0) this.#peers.configure?.([...members.values()], membershipVersion(latest));
  }
}
