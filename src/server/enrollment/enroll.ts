/** Runs a newcomer's polls until it is enrolled, and reports what it waits for. The simulator runs it too. */

import { emptyBytes } from '../../base/bytes.ts';
import { shell } from '../../base/shell.ts';
import { type Answer, type Inquiry, isReport } from '../../core/node/enrollment/inquiry.ts';
import type { Answers, Enrollment, Newcomer, NewcomerOptions, Wait } from '../../core/node/enrollment/newcomer.ts';
import type { ClaimRefusal } from '../../core/raft/confchange/claim.ts';
import { decodeMembership } from '../../core/raft/confchange/membership.ts';
import { NO_MEMBER } from '../../core/raft/entry.ts';

export interface EnrollmentHost {
  /** Never rejects. */
  ask(url: string, inquiry: Inquiry): Promise<Answer>;
  /** Rejects to end the enrollment. */
  sleep(ms: number): Promise<void>;
  /** Called for each new reason to wait, and again with `isLasting` if it persists. */
  onWaiting(text: string, isLasting: boolean): void;
}

const retryMs = 300;
/** The wait before the next poll if the last one has made progress. */
const progressMs = 20;
/** Most waits end by themselves within this time. */
const lastingMs = 10_000;
const lastingRetryMs = 1_000;
export const lostMajorityGuide = 'docs/BACKUPS.md#when-a-majority-is-lost';
const startOverGuide = 'docs/BACKUPS.md#start-over';

/** Resolves with `removed` if an operator has removed this name from the cluster. */
export async function enroll(newcomer: Newcomer, host: EnrollmentHost): Promise<Enrollment | 'removed'> {
  let waiting = { text: '', sinceMs: 0, isLasting: false };
  for (;;) {
    const { inquiry, urls, options } = newcomer;
    const answers = new Map(await Promise.all(urls.map(async (url) => [url, await host.ask(url, inquiry)] as const)));
    const decision = newcomer.decide(answers);
    if (decision.type === 'enrolled') return decision;
    let text = decision.type === 'wait' ? describeWait(decision, options, answers) : undefined;
    if (decision.type === 'claim') {
      const answer = await host.ask(decision.leaderUrl, decision.inquiry);
      const refusal = isReport(answer) ? answer.cluster?.refusal : 'busy';
      if (refusal === 'removed') return refusal;
      text = refusal && describeRefusal(refusal, options, answer);
    }
    if (text !== undefined && text !== waiting.text) {
      waiting = { text, sinceMs: options.monotonicMs(), isLasting: false };
      host.onWaiting(text, false);
    } else if (text !== undefined && !waiting.isLasting && options.monotonicMs() - waiting.sinceMs >= lastingMs) {
      waiting.isLasting = true;
      host.onWaiting(text, true);
    }
    if (text === undefined) await host.sleep(progressMs);
    else await host.sleep(waiting.isLasting ? lastingRetryMs : retryMs);
  }
}

function describeWait(wait: Wait, options: NewcomerOptions, answers: Answers): string {
  const { name, listed } = options;
  const others = [...listed].filter(([each]) => each !== name);
  const states = others.map(([each, url]) => `${each} ${describeAnswer(each, answers.get(url))}`);
  const seen = states.length === 0 ? '' : ` (${states.join('; ')})`;
  switch (wait.cause) {
    case 'nameInUse':
      return `member ${name} is still running at ${wait.url}; stop that process if this one is to replace it, or correct --name`;
    case 'addressInUse':
      return `another process responds at ${wait.url}, the address of ${name}; correct --name or the cluster file`;
    case 'twoClusters':
      return `the listed members belong to two clusters${seen}; see ${lostMajorityGuide}`;
    case 'awaitingMembers':
      return `waiting for all members to found the cluster${seen}`;
    case 'awaitingAgreement':
      return `all members are empty; waiting for ${undecided(options, answers)} to agree to found, as a member does unless its file has expired by its clock, or an existing cluster dials it`;
    case 'noMajority': {
      const remedy = `start the members that have their data, and check their logs and volumes; see ${lostMajorityGuide}`;
      return `waiting for a majority of members that have their data${seen}; ${remedy}`;
    }
    case 'foundingTimeOver': {
      const cause = `no member with data responds${seen}, and the right of the cluster file to found a cluster has ended`;
      const remedy = "start the members that have their data, and check their volumes and this machine's clock";
      const isNew = `if the cluster has never run, start over (${startOverGuide})`;
      return `${cause}; ${isNew}; otherwise ${remedy}, or see ${lostMajorityGuide}`;
    }
  }
}

function undecided({ name, listed }: NewcomerOptions, answers: Answers): string {
  const names = [...listed].flatMap(([each, url]) => {
    const answer = answers.get(url);
    return each === name || (isReport(answer) && answer.foundingId !== undefined) ? [] : [each];
  });
  return names.length === 0 ? name : names.join(' and ');
}

/** The learners that the leader is about to promote. */
function pendingLearners(leaderAnswer: Answer): readonly string[] {
  const membership = isReport(leaderAnswer) ? decodeMembership(leaderAnswer.cluster?.members ?? emptyBytes) : undefined;
  const pending = membership?.members.filter(({ id }) => membership.change?.autoPromote.includes(id)) ?? [];
  return pending.map(({ name, peerUrls }) => name || peerUrls.join());
}

export function describeAnswer(name: string, answer: Answer | undefined): string {
  if (!isReport(answer)) return `does not respond: ${answer?.reason}`;
  if (answer.name !== name) return `has the address at which ${answer.name} responds`;
  if (answer.cluster?.isLeader === true) return `leads cluster ${answer.cluster.id.toString(16)}`;
  if (answer.state === 'empty') return 'is empty';
  return answer.state === 'unusable' ? 'has unusable data' : 'has data';
}

function describeRefusal(
  refusal: Exclude<ClaimRefusal, 'removed'>,
  { name, url }: NewcomerOptions,
  leaderAnswer: Answer,
): string {
  switch (refusal) {
    case 'alive':
      return `waiting until the leader is sure that the previous member ${name} has stopped`;
    case 'busy': {
      const others = pendingLearners(leaderAnswer).filter((each) => each !== name);
      if (others.length === 0) return 'waiting for another membership change';
      return `waiting for the new member ${others.join(' and ')} to catch up; if this lasts, see its log`;
    }
    case 'unlisted': {
      const cause = `the cluster file of the leader does not list ${name} at ${url}`;
      const isNew = isReport(leaderAnswer) && leaderAnswer.cluster?.occupant === NO_MEMBER;
      if (!isNew) return `${cause}; if it has moved, give all members the new file`;
      const add = shell`leasectl member add ${name} --peer-urls=${url}`;
      return `${cause}; check --name, and give the running members the new file or run \`${add}\``;
    }
    case 'addressTaken':
      return `another member is listed at ${url}; find it with \`leasectl member list\`, and use its name or remove it by its ID`;
    case 'unhealthy':
      return 'waiting until the other voters have a healthy majority';
    case 'unreachable':
      return `the leader does not reach this member at ${url}; check --name, its address in the cluster file, DNS and firewalls`;
  }
}
