/** The operations of a soak run. None stops the permanent member, and all members serve before and after each. */
import { findMemberId, retryChange } from '../../launcher/dynamic-cluster.ts';
import { callApi } from '../../launcher/http.ts';
import type { MemberProcess } from '../../launcher/member-process.ts';
import { untilScrubbed } from '../damage/observe.ts';
import { damageRandomFile, isTable } from '../damage/scenario.ts';
import { type ActionContext, actions, waitUntilServing } from '../membership/actions.ts';

export interface OperationContext extends ActionContext {
  readonly permanent: MemberProcess;
  readonly log: (line: string) => void;
}

export const operations = {
  replace: actions.replaced,
  exchange: actions.exchanged,

  async kill(context: OperationContext): Promise<void> {
    if ((await context.cluster.leader()) === context.permanent) await moveLeader(context, pickOther(context));
    await actions.leaderKilled(context);
  },

  async restart(context: OperationContext): Promise<void> {
    const member = pickOther(context);
    await member.stop('SIGTERM');
    member.start();
    await waitUntilServing(context.cluster);
  },

  async damage({ cluster, prng, log }: OperationContext): Promise<void> {
    const member = prng.pick(cluster.members);
    // A damaged table can end the member. `npm run damage` covers that.
    await damageRandomFile(member, prng, log, isTable);
    await untilScrubbed(member);
  },

  /** Makes the permanent member the leader, so that the state of a leader is measured too. */
  async transfer(context: OperationContext): Promise<void> {
    await moveLeader(context, context.permanent);
  },
} as const;

export type Operation = keyof typeof operations;

function pickOther({ cluster, prng, permanent }: OperationContext): MemberProcess {
  return prng.pick(cluster.members.filter((member) => member !== permanent));
}

async function moveLeader({ cluster }: OperationContext, target: MemberProcess): Promise<void> {
  const targetID = await findMemberId(target, target);
  await retryChange(async () => callApi(await cluster.leader(), 'maintenance/transfer-leadership', { targetID }));
  await waitUntilServing(cluster);
}
