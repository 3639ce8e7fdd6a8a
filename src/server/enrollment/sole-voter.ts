/**
 * A *sole voter* needs no other member to commit. But if its cluster file lists others, its directory may be a copy
 * from before they joined. It would then acknowledge writes and grant locks beside the real cluster. So before its node
 * runs, it waits until each of them has responded. A majority would not do, because empty members know nothing.
 * Invariants: S6 (wrong data directories are rejected), S13 (one cluster per cluster file).
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { type Answer, isReport } from '../../core/node/enrollment/inquiry.ts';
import { decodeMembership, type Membership, membershipVersion } from '../../core/raft/confchange/membership.ts';
import { NO_MEMBER } from '../../core/raft/entry.ts';
import type { ListedMember } from '../../credentials/cluster-file.ts';
import type { MemberKey } from '../../storage/datadir/identity.ts';
import type { ClusterFileConfig } from '../config/cluster-file.ts';
import type { Logger } from '../log/logger.ts';
import type { PeerPort } from '../network/peer-port.ts';
import { describeAnswer, lostMajorityGuide } from './enroll.ts';

export interface SoleVoter {
  readonly identity: MemberKey;
  /** The last member list in its log. */
  readonly membership: Membership;
  readonly file: ClusterFileConfig;
  /** The members in the cluster file as it is now. */
  listed(): readonly ListedMember[];
  readonly peerPort: PeerPort;
  readonly log: Logger;
  isStopping(): boolean;
}

const retryMs = 300;

/** Resolves when the member may serve, or is to stop. If it turns out to be outdated, it has begun to stop. */
export async function confirmStillAlone(self: SoleVoter, stop: AbortSignal): Promise<void> {
  let lastLogged = '';
  while (!stop.aborted && !self.isStopping()) {
    const others = self.listed().filter(({ name }) => name !== self.file.name);
    const answers = new Map(
      await Promise.all(others.map(async (each) => [each, await ask(self, each, stop)] as const)),
    );
    if (stop.aborted || self.isStopping()) return;

    const awaited = findPossibleVoters(others, self.membership);
    if (awaited.every((each) => agrees(self, each.name, answers.get(each)))) return;

    const seen = awaited.map((each) => `${each.name} ${describeAnswer(each.name, answers.get(each))}`).join('; ');
    const cause = 'this member has run alone so far, and they may have newer data';
    const remedy = `start them, or delete from the file those that have never run; if they are lost, see ${lostMajorityGuide}`;
    const text = `waiting for all members in the cluster file (${seen}); ${cause}; ${remedy}`;
    if (text !== lastLogged) self.log.warn(text);
    lastLogged = text;
    await sleep(retryMs);
  }
}

/**
 * Returns those of the listed members that `membership` does not have as voters, although they may have become voters
 * since. It leaves out the ones for which an operator has decided otherwise, because they need not be running.
 */
export function findPossibleVoters(listed: readonly ListedMember[], membership: Membership): readonly ListedMember[] {
  const { formerClusters = [], removedNames = [], autoPromote = [] } = membership.change ?? {};
  // --force-new-cluster says that the others are lost.
  if (formerClusters.length > 0) return [];
  const settled = membership.members.filter(({ id }) => !autoPromote.includes(id));
  return listed.filter(
    ({ name, peerUrl }) =>
      !removedNames.includes(name) && !settled.some((each) => each.name === name || each.peerUrls.includes(peerUrl)),
  );
}

/** Asks one member for its state, and stops this member if the response shows that it is outdated. */
async function ask(self: SoleVoter, { name, peerUrl }: ListedMember, stop: AbortSignal): Promise<Answer> {
  const { identity, membership, file, peerPort } = self;
  const inquiry = {
    type: 'status',
    name: file.name,
    id: identity.memberId,
    url: file.url,
    replaces: NO_MEMBER,
  } as const;
  const answer = await peerPort.peers.inquire(peerUrl, inquiry, stop);
  if (!isReport(answer) || answer.state !== 'running') return answer;
  await peerPort.peers.askIfOutdated(answer.id, peerUrl);
  // A copy that was made while this member ran has the start that its peers know, so they accept it. But no list after
  // a sole voter's own can be committed without that voter. If a peer has applied one, this directory has lost it.
  const peerList = answer.cluster?.id === identity.clusterId ? decodeMembership(answer.cluster.members) : undefined;
  if (membershipVersion(peerList) > membershipVersion(membership) && !self.isStopping()) {
    peerPort.onOutdated(`member ${name} has a newer member list: this data directory is an older copy`);
  }
  return answer;
}

/** Whether the answer is from the member `name`, and that member has nothing that this one lacks. */
function agrees({ identity }: SoleVoter, name: string, answer: Answer | undefined): boolean {
  // A member that is `starting` has data, and cannot tell yet what is in it.
  if (!isReport(answer) || answer.name !== name || answer.state === 'starting') return false;
  return answer.cluster === undefined || answer.cluster.id === identity.clusterId;
}
