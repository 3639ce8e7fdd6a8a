/** Decides whether the cluster can serve, and words the notice at the top of the page. Performs no I/O. */
import type { Action } from './actions.ts';
import type { ClusterStatus, MemberStatus } from './api.ts';
import { capitalize, formatList, memberName } from './format.ts';

export interface Notice {
  /** An `error` keeps work from being done. During an `outage`, the page also has no current data. */
  readonly severity: 'warning' | 'error' | 'outage';
  /** It stays the same while the problem lasts. */
  readonly title: string;
  readonly cause: string;
  /** The text of an application's error. */
  readonly error?: string | undefined;
  /** What it means for the applications. */
  readonly effect?: string;
  readonly steps?: readonly string[];
  readonly command?: string;
  readonly actions?: readonly Action[];
  readonly link?: { readonly text: string; readonly href: string };
}

/** An election normally ends within this many polls. */
const electionPollsMax = 5;

const outageEffect =
  'While no members have a quorum, no lock can be acquired, renewed or released. Holders give up their locks when their own count of the TTL runs out. No lease expires, so nobody else gets a lock.';
const checkLinks = 'check the network between the peer ports. "leasectl doctor" names the broken links.';

/** Returns the leader that most members report, or undefined if none reports one. */
export function findLeader({ members }: ClusterStatus): MemberStatus | undefined {
  const votes = new Map<string, number>();
  for (const { report } of members) {
    if (report?.leader !== undefined) votes.set(report.leader, (votes.get(report.leader) ?? 0) + 1);
  }
  const [first] = [...votes].sort(([, a], [, b]) => b - a);
  return members.find(({ id }) => id === first?.[0]);
}

/** Returns undefined if all is well. `leaderlessPolls` counts the consecutive polls that found no leader. */
export function assessCluster(status: ClusterStatus, leaderlessPolls: number): Notice | undefined {
  const voters = status.members.filter(({ is_learner }) => is_learner !== true);
  const absent = voters.filter(({ report }) => report === undefined).map(memberName);
  const [responding, quorum] = [voters.length - absent.length, Math.floor(voters.length / 2) + 1];
  const absence = `${formatList(absent)} ${absent.length === 1 ? 'is' : 'are'} not responding`;
  if (findLeader(status) !== undefined) {
    if (absent.length === 0) return undefined;
    return {
      severity: 'warning',
      title: absence,
      cause: describeMargin(responding - quorum),
      steps: [
        `Start ${formatList(absent)}, and do not stop another member until then. A member catches up by itself; if it exits, its log says why.`,
        `If the process is running, ${checkLinks}`,
        'If the data is lost, start the member with its cluster file and an empty data directory. Without a cluster file, follow "Replace a dead member" in docs/OPERATING.md.',
      ],
    };
  }
  if (responding < quorum) {
    const needed = quorum - responding;
    return {
      severity: 'outage',
      title: 'No quorum',
      cause: `${absence}. The cluster needs ${quorum} of its ${voters.length} voting members, and has ${responding}.`,
      effect: outageEffect,
      steps: [
        `Start ${needed === 1 ? formatList(absent, 'or') : `at least ${needed} of ${formatList(absent)}`}. The cluster then recovers by itself.`,
        `If they are running, ${checkLinks} They may have a quorum that this page cannot reach.`,
        'Only if they are permanently lost, follow "When a majority is lost" in docs/BACKUPS.md.',
      ],
    };
  }
  if (leaderlessPolls <= electionPollsMax) {
    const cause = 'A majority is responding. Requests wait for the election, which normally takes a few seconds.';
    return { severity: 'warning', title: 'Electing a leader', cause };
  }
  return {
    severity: 'outage',
    title: 'No leader',
    cause: `${responding} of ${voters.length} voting members are responding, but they have not elected a leader.`,
    effect: outageEffect,
    steps: ['Look for problems under Members, and in their logs.', `Then ${checkLinks}`],
  };
}

/** `spare` is the number of responding voters beyond a quorum. */
function describeMargin(spare: number): string {
  if (spare < 0) return 'Too few members respond for a quorum. The cluster stops unless the others reach its leader.';
  if (spare === 0) return 'The cluster still has a quorum. One more failure would stop it.';
  return `The cluster still has a quorum, and tolerates ${spare} more ${spare === 1 ? 'failure' : 'failures'}.`;
}

/** For a user who has not signed in, and so cannot see the members' reports. */
export const noneReady: Notice = {
  severity: 'outage',
  title: 'No member is ready',
  cause:
    'The cluster has no quorum, or this page reaches none of the members that have one. Signing in needs a quorum.',
  effect: outageEffect,
  steps: ['Start the members that are down. The cluster then recovers by itself.', `If all are running, ${checkLinks}`],
};

/** `commandError` is given if `leasectl console` serves the page. */
export function describeDisconnection(commandError?: string): Notice {
  const ownSteps = [
    "Open another member's console, with the links below. In Firefox, a page that needs both a certificate and a password reaches only its own member.",
    'Check your connection, including any VPN or port forwarding. The page keeps trying.',
  ];
  return {
    severity: 'outage',
    title: 'This page cannot reach any member',
    cause:
      commandError === undefined
        ? 'Either the members are down, or this browser has no connection to them. The cluster may be working.'
        : `${capitalize(commandError)}.`,
    steps: [
      ...(commandError === undefined ? ownSteps : []),
      'Run "leasectl doctor" on a machine that reaches the members, and start those that are down.',
    ],
  };
}

export const commandEnded: Notice = {
  severity: 'outage',
  title: '"leasectl console" has ended',
  cause: 'This page gets its data through it. Run it again if necessary, and open the new address that it prints.',
};

/** A member does not say which of the two has happened. */
export const withdrawn: Notice = {
  severity: 'error',
  title: "This team's file is no longer valid",
  cause: 'An operator has replaced the file, or removed the team. Every member refuses it.',
  effect: 'Applications that still use this file are refused too.',
  steps: ['If the team still exists, get its new file from an operator, and open the console with that.'],
};
