/**
 * Implements membership faults: operators add, remove and replace members. These have no effect without spare machines.
 */
import { isVoter } from '../../../src/core/raft/quorum.ts';
import type { SimMember } from '../cluster/member.ts';
import type { FaultContext, FaultHandlers } from './injector.ts';
import type { FaultKind } from './kinds.ts';

type MemberFault = Extract<
  FaultKind,
  | 'addMember'
  | 'removeMember'
  | 'replaceMember'
  | 'changeTwice'
  | 'moveMember'
  | 'joinerCrash'
  | 'joinerEmpty'
  | 'voterEmpty'
>;

/** Most added members have joined after this long. */
const joiningMsMax = 5_000;

export const memberFaults: FaultHandlers<MemberFault> = {
  addMember: (ctx) => void add(ctx, ctx.member),
  removeMember: (ctx) => remove(ctx, ctx.other, ctx.member),
  replaceMember: (ctx) => {
    if (ctx.sim.membership === undefined) return;
    ctx.member.restart(ctx.fault.forMs);
    remove(ctx, ctx.other, ctx.member);
    add(ctx, ctx.other);
  },
  changeTwice: (ctx) => {
    remove(ctx, ctx.other, ctx.member);
    add(ctx, ctx.member);
  },
  moveMember: (ctx) => {
    if (ctx.sim.membership === undefined || !ctx.member.up || !ctx.other.up) return;
    ctx.markInjected();
    ctx.member.restart(ctx.fault.forMs);
    ctx.sim.membership.requestChange(ctx.other, 'update', ctx.member);
  },
  joinerCrash: (ctx) => {
    const added = add(ctx, ctx.member);
    if (added !== undefined) added.joinCrashStep = ctx.param('step', 0);
  },
  joinerEmpty: (ctx) => {
    const learner =
      ctx.sim.members.find((member) => member.up && !isVotingMember(ctx, member)) ?? add(ctx, ctx.member, 'addLearner');
    if (learner?.up) {
      loseDirectoryIfSafe(ctx, learner);
    } else if (learner !== undefined) {
      ctx.later(joiningMsMax, () => {
        if (learner.up && !isVotingMember(ctx, learner)) loseDirectoryIfSafe(ctx, learner);
      });
    }
  },
  voterEmpty: (ctx) => {
    if (ctx.member.up && isVotingMember(ctx, ctx.member)) loseDirectoryIfSafe(ctx, ctx.member);
  },
};

function add(
  { sim, fault, markInjected }: FaultContext,
  via: SimMember,
  action: 'add' | 'addLearner' = fault.params['learner'] === 1 ? 'addLearner' : 'add',
): SimMember | undefined {
  const added = via.up ? sim.membership?.takeSpare() : undefined;
  if (added === undefined) return undefined;
  markInjected();
  sim.membership?.requestChange(via, action, added);
  return added;
}

function remove({ sim, markInjected }: FaultContext, via: SimMember, removed: SimMember): void {
  if (!via.up || sim.membership === undefined) return;
  markInjected();
  sim.membership.requestChange(via, 'remove', removed);
}

function isVotingMember({ sim }: FaultContext, { id }: SimMember): boolean {
  const configuration = sim.leader?.node?.raft.configuration;
  return configuration !== undefined && isVoter(configuration, id);
}

/**
 * Deletes the member's directory, provided that the other voters form a quorum and no pending membership change could
 * break it.
 */
function loseDirectoryIfSafe({ sim, markInjected }: FaultContext, member: SimMember): void {
  const { leader, membership } = sim;
  const raft = leader?.node?.raft;
  if (membership === undefined || raft === undefined || member === leader) return;
  const voters = sim.members.filter((each) => each !== member && isVoter(raft.configuration, each.id));
  const healthy = voters.filter(({ isUnrecoverable, hasJoined }) => !isUnrecoverable && hasJoined);
  if (2 * healthy.length <= voters.length + 1 || !membership.blockChangesFor(2 * sim.electionTimeoutMs)) return;
  markInjected();
  member.loseDirectory();
}
