/** The members, each with its role, health and log position, and the load on them. */
import type { JSX } from 'preact';
import { type ClientLoad, describeClients } from '../../diagnosis/health.ts';
import type { ClientLoadJson, ClusterStatus, MemberStatus, Report } from '../api.ts';
import { findLeader } from '../availability.ts';
import { formatBytes, formatCount, formatDuration, memberName } from '../format.ts';
import { alarmPattern, findAlarms, findProblems } from '../notices.ts';
import { Charts } from './charts.tsx';
import { Badge, Facts, Section, Table, type ViewProps } from './parts.tsx';

const clientsShown = 5;

export function MembersView({ status }: ViewProps): JSX.Element {
  const byName = status.members.toSorted((a, b) => memberName(a).localeCompare(memberName(b), 'en', { numeric: true }));
  return (
    <>
      <Section isMain title="Members">
        <ul id="members">
          {byName.map((member) => (
            <MemberCard key={member.id} member={member} status={status} />
          ))}
        </ul>
      </Section>
      <Section title="The last five minutes">
        <Charts />
      </Section>
      <Clients status={status} />
    </>
  );
}

function MemberCard({
  member,
  status,
}: {
  readonly member: MemberStatus;
  readonly status: ClusterStatus;
}): JSX.Element {
  const { id, report } = member;
  const role = member === findLeader(status) ? 'leader' : member.is_learner === true ? 'learner' : 'follower';
  const problems = [
    ...findAlarms(status).flatMap((alarm) => (alarm.member === id ? [`Alarm: ${alarm.kind}`] : [])),
    ...findProblems(status).flatMap((problem) => (problem.member === id ? [problem.text] : [])),
    ...(report?.errors ?? []).filter((error) => !alarmPattern.test(error) && !error.endsWith(': no leader')),
  ];
  return (
    <li class="card">
      <h2>
        {memberName(member)}
        <Badge state={report === undefined ? 'unreachable' : report.leader === undefined ? 'no leader' : role} />
      </h2>
      <p class="note">{member.client_urls?.join(', ')}</p>
      {problems.map((problem) => (
        <p key={problem} class="failure">
          {problem}
        </p>
      ))}
      {report !== undefined && <Facts facts={describeReport(status, id, report)} />}
    </li>
  );
}

function describeReport({ header, members }: ClusterStatus, id: string, report: Report): Record<string, string> {
  const applied = Number(report.applied_index ?? 0);
  const entriesBehind = Math.max(...members.map((member) => Number(member.report?.commit_index ?? 0))) - applied;
  const queried = members.find((member) => member.id === header.member_id);
  const roundTripUs = queried?.report?.round_trips?.find(({ member }) => member === id)?.microseconds;
  const roundTrip = roundTripUs === undefined ? '–' : `${(Number(roundTripUs) / 1000).toFixed(1)} ms`;
  const [sizeBytes, liveBytes] = [Number(report.size_bytes ?? 0), Number(report.live_bytes ?? 0)];
  const quotaBytes = Number(report.quota_bytes);
  const formatUse = (bytes: number): string =>
    quotaBytes > 0 ? `${Math.round((100 * bytes) / quotaBytes)} % of quota` : formatBytes(bytes);
  return {
    Log: `${formatCount(applied)}${entriesBehind > 0 ? `, ${formatCount(entriesBehind)} behind` : ''}`,
    'Round trip': id === header.member_id ? 'this member' : roundTrip,
    'DB size': formatBytes(sizeBytes),
    'Live data': formatUse(liveBytes),
    History: formatUse(sizeBytes - liveBytes),
    Version: report.release ?? '–',
    Uptime: formatDuration(Number(report.up_ms ?? 0)),
  };
}

function Clients({ status }: { readonly status: ClusterStatus }): JSX.Element | null {
  const clients = describeClients(
    status.members.map((member) => ({
      name: memberName(member),
      report: { heaviestClients: member.report?.heaviest_clients?.map(parseLoad) ?? [] },
    })),
  );
  if (clients.length === 0) return null;
  const rows = clients.slice(0, clientsShown).map(({ client, member, load, isThrottled }) => ({
    key: `${client} ${member}`,
    cells: [client, member, isThrottled ? <span class="warn">{`Throttled: ${load}`}</span> : load],
  }));
  return (
    <Section title="Heaviest clients" note="Sampled every five seconds">
      <Table id="clients" titles={['Client', 'Member', 'Load']} rows={rows} />
    </Section>
  );
}

function parseLoad(json: ClientLoadJson): ClientLoad {
  const integer = (field: string): bigint => BigInt(json[field] ?? 0);
  return {
    user: json['user'] ?? '',
    address: json['address'] ?? '',
    connections: integer('connections'),
    requestsPerSecond: integer('requests_per_second'),
    bytesPerSecond: integer('bytes_per_second'),
    queued: integer('queued'),
    streams: integer('streams'),
    watchers: integer('watchers'),
    lockWaiters: integer('lock_waiters'),
    refused: integer('refused'),
    delayMs: integer('delay_ms'),
  };
}
