/** Shows one card per member, with its role, health and log position. */

import { describeProblems, type ReportingMember } from '../../cli/why/health.ts';
import type { ClusterStatus, MemberStatus } from '../api.ts';
import { byId, element, setText } from '../dom.ts';
import { formatBytes, formatCount, formatDuration, memberName } from '../format.ts';

const list = byId('members');

/** Returns the leader that most members report, or undefined if none reports one. */
export function findLeader({ members }: ClusterStatus): MemberStatus | undefined {
  const votes = new Map<string, number>();
  for (const { report } of members)
    if (report?.leader !== undefined) votes.set(report.leader, (votes.get(report.leader) ?? 0) + 1);
  const [first] = [...votes].sort(([, a], [, b]) => b - a);
  return members.find(({ id }) => id === first?.[0]);
}

/** Every member reports the alarms of all members, in this format. */
const alarmPattern = /^memberID:(\d+) alarm:(\w+)/;

/** Kinds of alarms by the id of the member that raised them. */
function collectAlarms({ members }: ClusterStatus): ReadonlyMap<string, ReadonlySet<string>> {
  const alarms = new Map<string, Set<string>>();
  for (const error of members.flatMap(({ report }) => report?.errors ?? [])) {
    const [, id = '', kind = ''] = alarmPattern.exec(error) ?? [];
    if (id !== '') alarms.set(id, (alarms.get(id) ?? new Set()).add(kind));
  }
  return alarms;
}

function toHealthReport(member: MemberStatus): ReportingMember<string> {
  const { problems = [], longest_pause_ms = '0' } = member.report ?? {};
  return { id: member.id, name: memberName(member), report: { problems, longestPauseMs: BigInt(longest_pause_ms) } };
}

export function showMembers(status: ClusterStatus): void {
  const leader = findLeader(status);
  const queried = status.members.find(({ id }) => id === status.header.member_id);
  const commitIndex = Math.max(...status.members.map(({ report }) => Number(report?.commit_index ?? 0)));
  const alarms = collectAlarms(status);
  const problems = describeProblems(status.members.map(toHealthReport));
  const byName = [...status.members].sort((a, b) =>
    memberName(a).localeCompare(memberName(b), 'en', { numeric: true }),
  );
  const cards = byName.map((member) => {
    const { report } = member;
    const role = member === leader ? 'leader' : member.is_learner === true ? 'learner' : 'follower';
    const title = element(
      'h3',
      '',
      memberName(member),
      element('span', `role ${report === undefined ? 'unreachable' : role}`),
    );
    const card = element('li', '', title);
    setText(title.lastChild as Node, report === undefined ? 'unreachable' : role);
    card.append(element('p', 'address', member.client_urls?.join(', ') ?? ''));
    for (const alarm of alarms.get(member.id) ?? []) card.append(element('p', 'error', `Alarm: ${alarm}`));
    for (const problem of problems) if (problem.member === member.id) card.append(element('p', 'error', problem.text));
    if (report === undefined) return card;
    const behind = commitIndex - Number(report.applied_index ?? 0);
    const roundTripUs = queried?.report?.round_trips?.find((each) => each.member === member.id)?.microseconds;
    const facts: [string, string][] = [
      [
        'Log',
        `${formatCount(Number(report.applied_index ?? 0))}${behind > 0 ? `, ${formatCount(behind)} behind` : ''}`,
      ],
      [
        'Round trip',
        member === queried
          ? 'this member'
          : roundTripUs === undefined
            ? '–'
            : `${(Number(roundTripUs) / 1000).toFixed(1)} ms`,
      ],
      ['DB size', formatBytes(Number(report.size_bytes ?? 0))],
      ['Version', report.release ?? '–'],
      ['Uptime', formatDuration(Number(report.up_ms ?? 0))],
    ];
    card.append(
      element(
        'dl',
        '',
        ...facts.map(([label, value]) => element('div', '', element('dt', '', label), element('dd', '', value))),
      ),
    );
    for (const error of report.errors ?? []) if (!alarmPattern.test(error)) card.append(element('p', 'error', error));
    return card;
  });
  list.replaceChildren(...cards);
}
