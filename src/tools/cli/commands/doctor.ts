/** `leasectl doctor` checks the health of every member and suggests a remedy for each problem. */

import { escapeControls } from '../../../client/listing/escape.ts';
import { getHeader, type Messages } from '../../../client/wire/codec.ts';
import type { Command, Context } from '../context.ts';
import {
  clusterFindings,
  diagnose,
  type Finding,
  healthFindings,
  type MemberStatus,
  notStarted,
  type UnreachableMember,
} from '../doctor/checks.ts';
import { fetchPage } from '../doctor/fetch-page.ts';
import { jobFindings } from '../doctor/jobs.ts';
import { ParsedMetrics } from '../doctor/metrics.ts';
import { partitionFindings } from '../doctor/partitions.ts';
import { teamFindings } from '../doctor/teams.ts';
import { generalError } from '../exit.ts';
import { listMemberEndpoints, type MemberEndpoint } from '../member-endpoints.ts';
import { formatTable } from '../output/table.ts';
import { loadTlsOptions } from '../tls.ts';

export const doctor: Command = {
  name: 'doctor',
  summary: 'Diagnose the cluster and suggest remedies',
  about: `Queries every member at its advertised client URL. Percentiles are those of the worst member since it started.
Also names slow or hung disks, broken peer links, pauses of a second or more in the last ten minutes, the heaviest
clients (with authentication, only to root), teams that fill the quota, jobs that are overdue, missed or failed,
and partitions that are unowned or failing. Exits with 1 if it finds a problem.`,
  examples: ['doctor --endpoints 10.0.0.1:2379', 'doctor -w json'],
  prints: 'rows',
  noAbbreviation: true,
  async run(context) {
    const endpoints = await listMemberEndpoints(context);
    const [results, reports, clusterIds] = await Promise.all([
      Promise.all(endpoints.map((member) => examineMember(context, member, endpoints))),
      Promise.all(endpoints.map(({ endpoint }) => fetchReport(context, endpoint))),
      fetchClusterIds(context, [...(await context.endpoints()), ...endpoints.map(({ endpoint }) => endpoint)]),
    ]);
    const unreachable = results.filter((each) => 'error' in each);
    const members = results.flatMap((each, i) => ('error' in each ? [] : [{ ...each, release: reports[i]?.release }]));
    const health = endpoints.map(({ id = 0n, name }, i) => ({ id, name, report: reports[i] ?? null }));
    const findings = [
      ...clusterFindings(clusterIds),
      ...diagnose(members, unreachable, Date.now() / 1_000, context.values.connection),
      ...healthFindings(health),
      ...(members.some(({ isLeader }) => isLeader) ? await teamFindings(context) : []),
      ...(members.some(({ isLeader }) => isLeader) ? await jobFindings(context) : []),
      ...(members.some(({ isLeader }) => isLeader) ? await partitionFindings(context) : []),
    ];
    context.output.rows({
      simple: () => findings.map((each) => formatFinding(context, each)),
      table: () =>
        formatTable(
          ['CHECK', 'OK', 'RESULT', 'FIX'],
          findings.map(({ check, ok, says, fix }) => [check, String(ok), says, fix]),
        ),
      json: () => findings,
      fields: (lines) => {
        for (const { check, ok, says, fix } of findings) {
          lines.quoted('Check', check).plain('Ok', ok).quoted('Says', says).quoted('Fix', fix).blankLine();
        }
      },
    });
    if (findings.some(({ ok }) => !ok)) throw generalError();
  },
};

function formatFinding({ style }: Context, { check, ok, says, fix }: Finding): string {
  const status = ok ? style.good('ok   ') : style.bad('FAIL ');
  return `${status}  ${check.padEnd(12)}  ${escapeControls(says)}\n${fix === '' ? '' : `       ${''.padEnd(12)}  fix: ${escapeControls(fix)}\n`}`;
}

async function examineMember(
  context: Context,
  { name, endpoint }: MemberEndpoint,
  endpoints: readonly MemberEndpoint[],
): Promise<MemberStatus | UnreachableMember> {
  if (endpoint === '') return { name, error: notStarted };
  const fetchMetrics = async (): ReturnType<typeof fetchPage> =>
    fetchPage(endpoint, '/metrics', loadTlsOptions(context.values), context.values.ms('command-timeout'));
  const [status, page] = await Promise.allSettled([context.readFrom(endpoint, 'status', {}), fetchMetrics()]);
  if (status.status === 'rejected') {
    // A member that is catching up, or whose history has diverged, rejects logins. Its metrics need none.
    const metrics = page.status === 'fulfilled' ? new ParsedMetrics(page.value.text) : undefined;
    return { name, endpoint, error: (status.reason as Error).message, metrics };
  }
  if (page.status === 'rejected') return { name, error: (page.reason as Error).message };
  const { version, leader, errors } = status.value;
  const { text, clockAheadMs } = page.value;
  const { memberId, revision } = getHeader(status.value);
  const isLeader = leader === memberId;
  const alarms = errors.flatMap((error) => parseAlarm(error, endpoints) ?? []);
  return { name, endpoint, revision, version, isLeader, alarms, metrics: new ParsedMetrics(text), clockAheadMs };
}

/**
 * Fetches a member's health report with leasehold's `Cluster/Look` RPC. Any member can relay the others' reports, but
 * this queries the member itself, because its peers may be unable to reach it.
 */
async function fetchReport(context: Context, endpoint: string): Promise<Messages['MemberLook']['report']> {
  if (endpoint === '') return null;
  try {
    const response = await context.readFrom(endpoint, 'look', {});
    return response.members.find(({ id }) => id === getHeader(response).memberId)?.report ?? null;
  } catch {
    // etcd lacks this RPC, and `examineMember` already reports an unreachable member.
    return null;
  }
}

/** Returns the endpoints that respond, by their cluster's ID. */
async function fetchClusterIds(context: Context, endpoints: readonly string[]): Promise<ReadonlyMap<bigint, string[]>> {
  const byId = new Map<bigint, string[]>();
  await Promise.allSettled(
    [...new Set(endpoints)]
      .filter((endpoint) => endpoint !== '')
      .map(async (endpoint) => {
        const { clusterId } = getHeader(await context.readFrom(endpoint, 'status', {}));
        byId.set(clusterId, [...(byId.get(clusterId) ?? []), endpoint].sort());
      }),
  );
  return byId;
}

/** Parses etcd's status error for an alarm. Returns undefined for other errors, such as "no leader". */
function parseAlarm(error: string, endpoints: readonly MemberEndpoint[]): string | undefined {
  const [, id = '', kind = ''] = /^memberID:(\d+) alarm:(\w+)/.exec(error) ?? [];
  return kind === '' ? undefined : `${kind} of ${endpoints.find((member) => String(member.id) === id)?.name ?? id}`;
}
