/**
 * What a running member with a cluster file does besides serving: it responds to newcomers, and keeps its own address
 * in the member list current. The simulator runs it too. Invariants: S14 (only arrivals replace members), V15 (listed
 * members become voters).
 */
import { type Answer, type Inquiry, isReport, type Report } from '../../core/node/enrollment/inquiry.ts';
import { memberName } from '../../core/node/leader/membership-changes.ts';
import type { Node } from '../../core/node/node.ts';
import { type ClaimRefusal, findOccupant } from '../../core/raft/confchange/claim.ts';
import { decodeMembership } from '../../core/raft/confchange/membership.ts';
import { type MemberId, NO_MEMBER } from '../../core/raft/entry.ts';
import { internalCaller } from '../../core/store/commands/caller.ts';
import type { LocalMember } from '../local-member.ts';

export interface EnrolledMember {
  readonly node: Node;
  readonly member: LocalMember;
  /** The peer URL of a name, according to the current cluster file. */
  listedUrl(name: string): string | undefined;
  isConnected(member: MemberId): boolean;
  /** Never rejects. */
  ask(url: string, inquiry: Inquiry): Promise<Answer>;
}

const retryMs = 500;

export async function answerInquiry(self: EnrolledMember, inquiry: Inquiry): Promise<Report> {
  const { node, member } = self;
  const refusal = inquiry.type === 'claim' ? await submitClaim(self, inquiry) : undefined;
  const { clusterId, memberId } = member.header();
  const report = { state: 'running', name: member.options.name, id: memberId } as const;
  const members = node.machine.configuration;
  const membership = decodeMembership(members);
  if (membership === undefined) return report;
  const occupant = findOccupant(membership, inquiry, (each) => memberName(node.machine, each))?.id ?? NO_MEMBER;
  const [isLeader, isOccupantConnected] = [node.raft.role === 'leader', self.isConnected(occupant)];
  return { ...report, cluster: { id: clusterId, members, isLeader, occupant, isOccupantConnected, refusal } };
}

async function submitClaim(
  { node, ask, listedUrl }: EnrolledMember,
  claim: Inquiry,
): Promise<ClaimRefusal | undefined> {
  const answer = await ask(claim.url, { ...claim, type: 'status' });
  if (!isReport(answer) || answer.id !== claim.id) return 'unreachable';
  return await new Promise((reply) => node.enqueue({ type: 'claim', claim, listedUrl: listedUrl(claim.name), reply }));
}

/** Resolves once the member list has this member at `urls`, or when `isStopping` returns true. */
export async function announcePeerUrls(
  member: LocalMember,
  urls: readonly string[],
  isStopping: () => boolean,
): Promise<void> {
  const { memberId } = member.header();
  const context = { timeoutMs: undefined, signal: new AbortController().signal, caller: internalCaller };
  const update = { type: 'changeMember', action: 'update', member: memberId, peerUrls: urls } as const;
  while (!isStopping()) {
    try {
      await member.barrier(context);
      const listed = member.members().find(({ id }) => id === memberId);
      if (listed?.peerUrls.join() === urls.toSorted().join() || (await member.propose(update, context)).ok) return;
    } catch {
      // There is no leader yet.
    }
    await new Promise<void>((resolve) => member.clock.after(retryMs, resolve));
  }
}
