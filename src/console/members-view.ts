/** Shows the members: one card each, with its role, how it is, and how far its log is. */

import { describeProblems, type ReportingMember } from '../why/health.ts';
import { byId, element, say } from './dom.ts';
import type { Look, MemberLook } from './member.ts';
import { bytes, count, nameOf, span } from './text.ts';

const list = byId('members');

/** The leader according to most members; undefined if most know none. */
export function leaderOf({ members }: Look): MemberLook | undefined {
  const votes = new Map<string, number>();
  for (const { report } of members)
    if (report?.leader !== undefined) votes.set(report.leader, (votes.get(report.leader) ?? 0) + 1);
  const [first] = [...votes].sort(([, a], [, b]) => b - a);
  return members.find(({ id }) => id === first?.[0]);
}

/** As every member reports the alarms of all. */
const alarmPattern = /^memberID:(\d+) alarm:(\w+)/;

/** Kinds of alarms by the id of the member that raised them. */
function alarmsOf({ members }: Look): ReadonlyMap<string, ReadonlySet<string>> {
  const alarms = new Map<string, Set<string>>();
  for (const error of members.flatMap(({ report }) => report?.errors ?? [])) {
    const [, id = '', kind = ''] = alarmPattern.exec(error) ?? [];
    if (id !== '') alarms.set(id, (alarms.get(id) ?? new Set()).add(kind));
  }
  return alarms;
}

function healthOf(member: MemberLook): ReportingMember<string> {
  const { problems = [], longest_pause_ms = '0' } = member.report ?? {};
  return { id: member.id, name: nameOf(member), report: { problems, longestPauseMs: BigInt(longest_pause_ms) } };
}

export function showMembers(look: Look): void {
  const leader = leaderOf(look);
  const asked = look.members.find(({ id }) => id === look.header.member_id);
  const newest = Math.max(...look.members.map(({ report }) => Number(report?.commit_index ?? 0)));
  const alarms = alarmsOf(look);
  const problems = describeProblems(look.members.map(healthOf));
  const byName = [...look.members].sort((a, b) => nameOf(a).localeCompare(nameOf(b), 'en', { numeric: true }));
  const cards = byName.map((member) => {
    const { report } = member;
    const role = member === leader ? 'leader' : member.is_learner === true ? 'learner' : 'follower';
    const title = element('h3', '', nameOf(member), element('span', `role ${report === undefined ? 'silent' : role}`));
    const card = element('li', '', title);
    say(title.lastChild as Node, report === undefined ? 'no answer' : role);
    card.append(element('p', 'address', member.client_urls?.join(', ') ?? ''));
    for (const alarm of alarms.get(member.id) ?? []) card.append(element('p', 'error', `Alarm: ${alarm}`));
    for (const problem of problems) if (problem.member === member.id) card.append(element('p', 'error', problem.text));
    if (report === undefined) return card;
    const behind = newest - Number(report.applied_index ?? 0);
    const trip = asked?.report?.round_trips?.find((each) => each.member === member.id)?.microseconds;
    const facts: [string, string][] = [
      ['Log', `${count(Number(report.applied_index ?? 0))}${behind > 0 ? `, ${count(behind)} behind` : ''}`],
      [
        'Round trip',
        member === asked ? 'this member' : trip === undefined ? '–' : `${(Number(trip) / 1000).toFixed(1)} ms`,
      ],
      ['State', bytes(Number(report.size_bytes ?? 0))],
      ['Version', report.release ?? '–'],
      ['Up for', span(Number(report.up_ms ?? 0))],
    ];
    card.append(
      element(
        'dl',
        '',
        ...facts.map(([what, value]) => element('div', '', element('dt', '', what), element('dd', '', value))),
      ),
    );
    for (const error of report.errors ?? []) if (!alarmPattern.test(error)) card.append(element('p', 'error', error));
    return card;
  });
  list.replaceChildren(...cards);
}
