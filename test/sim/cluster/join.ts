/**
 * Simulates the first start of an added member, as in `server/bootstrap/join.ts`. It fetches the member list, and may
 * start with an empty directory only as a learner. A voter without its directory stays down until an operator removes
 * it (R16).
 */
import { findJoinStatus, readMembership } from '../../../src/core/node/join.ts';
import { decodeMembership, type Membership } from '../../../src/core/raft/confchange/membership.ts';
import type { Simulation } from '../simulation.ts';
import type { SimMember } from './member.ts';

const retryMs = 500;

/** The points at which a joining member can crash. */
export const joiningSteps = ['before its directory is there', 'before its first start', 'soon after that'] as const;

/** Queries random reachable members until one responds. */
export function join(sim: Simulation, member: SimMember): void {
  const { timeline, network, members } = sim;
  if (member.hasJoined || member.isUnrecoverable) return;
  const retry = (): void => timeline.after(retryMs, () => join(sim, member));
  const reachable = members.filter(
    ({ up, paused, index }) =>
      up && !paused && !network.isCut(member.index, index) && !network.isCut(index, member.index),
  );
  const peer = reachable.length === 0 ? undefined : member.prng.pick(reachable).node;
  if (peer === undefined) {
    retry();
    return;
  }
  let isSettled = false;
  const onResponse = (members: Uint8Array | undefined): void => {
    if (isSettled) return;
    isSettled = true;
    if (members === undefined || !tryStart(sim, member, members)) retry();
  };
  readMembership(peer, retryMs, (payload) => timeline.after(1, () => onResponse(payload)));
  // Time out in case the queried member crashes.
  timeline.after(2 * retryMs, () => onResponse(undefined));
}

/** Returns false if the member must query again. */
function tryStart(sim: Simulation, member: SimMember, payload: Uint8Array): boolean {
  const status = findJoinStatus(
    decodeMembership(payload) as Membership,
    (url) => url.split(':')[1] === `//${member.name}`,
  );
  const crashStep = member.joinCrashStep;
  member.joinCrashStep = undefined;
  if (status === undefined || crashStep === 0) return false;
  if (!status.mayStartEmpty) {
    member.markUnrecoverable('it is a voter with an empty directory');
    return true;
  }
  member.initDirectory(payload);
  if (crashStep !== 1) member.start();
  if (crashStep === 2) sim.timeline.after(member.prng.below(100), () => member.restart(retryMs));
  else if (crashStep === 1) sim.timeline.after(retryMs, () => member.start());
  return true;
}
