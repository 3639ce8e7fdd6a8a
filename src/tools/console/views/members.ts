/** Shows one card per member, with its role, health and log position. */

import { describeProblems, type ReportingMember } from '../../diagnosis/health.ts';
import type { ClusterStatus, MemberStatus, Report } from '../api.ts';
import { findLeader } from '../availability.ts';
import { byId, element } from '../dom.ts';
import { formatBytes, formatCount, formatDuration, memberName } from '../format.ts';

const list = byId('members');

/** Every member reports the alarms of all members, in this format. */
const alarmPattern = /^memberID:(\d+) alarm:(\w+)/;

/** Describes the alarms that the member `id` has raised. */
function describeAlarms({ members }: ClusterStatus, id: string): ReadonlySet<string> {
  const matches = members.flatMap(({ report }) => report?.errors ?? []).map((error) => alarmPattern.exec(error));
  return new Set(matches.flatMap((match) => (match?.[1] === id ? [`Alarm: ${match[2]}`] : [])));
}

function toHealthReport(member: MemberStatus, hasLeader: boolean): ReportingMember<string> {
  const { problems: all = [], longest_pause_ms = '0' } = member.report ?? {};
  // A member that is cut off sends its clients to the others, but without a leader none of them can serve.
  const problems = all.filter(({ kind }) => hasLeader || kind !== 'cut_off');
  return { id: member.id, name: memberName(member), report: { problems, longestPauseMs: BigInt(longest_pause_ms) } };
}

export function showMembers(status: ClusterStatus): void {
  const leader = findLeader(status);
  const problems = describeProblems(status.members.map((member) => toHealthReport(member, leader !== undefined)));
  const byName = [...status.members].sort((a, b) =>
    memberName(a).localeCompare(memberName(b), 'en', { numeric: true }),
  );
  const cards = byName.map((member) => {
    const { report } = member;
    const role = member === leader ? 'leader' : member.is_learner === true ? 'learner' : 'follower';
    const badge = report === undefined ? 'unreachable' : report.leader === undefined ? 'no leader' : role;
    const card = element(
      'li',
      '',
      element('h3', '', memberName(member), element('span', `role ${badge.replace(' ', '-')}`, badge)),
    );
    card.append(element('p', 'address', member.client_urls?.join(', ') ?? ''));
    for (const alarm of describeAlarms(status, member.id)) card.append(element('p', 'error', alarm));
    for (const problem of problems) if (problem.member === member.id) card.append(element('p', 'error', problem.text));
    if (report === undefined) return card;
    card.append(element('dl', '', ...detailRows(status, member.id, report)));
    const errors = (report.errors ?? []).filter((error) => !alarmPattern.test(error) && !error.endsWith(': no leader'));
    for (const error of errors) card.append(element('p', 'error', error));
    return card;
  });
  list.replaceChildren(...cards);
}

function detailRows({ header, members }: ClusterStatus, id: string, report: Report): readonly HTMLElement[] {
  const applied = Number(report.applied_index ?? 0);
  const entriesBehind = Math.max(...members.map((member) => Number(member.report?.commit_index ?? 0))) - applied;
  const queried = members.find((member) => member.id === header.member_id);
  const roundTripUs = queried?.report?.round_trips?.find(({ member }) => member === id)?.microseconds;
  const roundTrip = roundTripUs === undefined ? '–' : `${(Number(roundTripUs) / 1000).toFixed(1)} ms`;
  return Object.entries({
    Log: `${formatCount(applied)}${entriesBehind > 0 ? `, ${formatCount(entriesBehind)} behind` : ''}`,
    'Round trip': id === header.member_id ? 'this member' : roundTrip,
    'DB size': formatBytes(Number(report.size_bytes ?? 0)),
    ...quotaRows(report),
    Version: report.release ?? '–',
    Uptime: formatDuration(Number(report.up_ms ?? 0)),
  }).map(([label, value]) => element('div', '', element('dt', '', label), element('dd', '', value)));
}

function quotaRows({ size_bytes = '0', live_bytes = '0', quota_bytes }: Report): Record<string, string> {
  const [sizeBytes, liveBytes, quotaBytes] = [Number(size_bytes), Number(live_bytes), Number(quota_bytes)];
  const format = (bytes: number): string =>
    quotaBytes > 0 ? `${Math.round((100 * bytes) / quotaBytes)} % of quota` : formatBytes(bytes);
  return { 'Live data': format(liveBytes), History: format(sizeBytes - liveBytes) };
}
