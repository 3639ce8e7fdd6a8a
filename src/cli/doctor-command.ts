/** `leasectl doctor`: asks all members how they are, and says what to do about what is wrong. */
import { headerOf, type Messages } from '../client/wire/codec.ts';
import { allMembers, type MemberAsked } from './all-members.ts';
import type { Command, Context } from './context.ts';
import { type Examined, type Finding, findings, type Silent } from './doctor/checks.ts';
import { healthFindings } from './doctor/health.ts';
import { MetricsText } from './doctor/metrics-text.ts';
import { page } from './doctor/page.ts';
import { Exit, exitCodes } from './exit.ts';
import { table } from './output/table.ts';
import { tlsOf } from './tls.ts';

const doctor: Command = {
  name: 'doctor',
  usage: '',
  summary: 'Diagnose the cluster and suggest remedies',
  about: `Queries every member at its advertised client URL. Percentiles are those of the worst member since it started.
Also names slow or hung disks, broken peer links, pauses of a second or more in the last ten minutes, and the heaviest
clients (with authentication, only to root). Exits with 1 if it finds a problem.`,
  examples: ['doctor --endpoints 10.0.0.1:2379', 'doctor -w json'],
  flags: [],
  prints: 'rows',
  typedWhole: true,
  async run(context) {
    const all = await allMembers(context);
    const [asked, reports] = await Promise.all([
      Promise.all(all.map((member) => examined(context, member, all))),
      Promise.all(
        all.map(async (member) => ({
          id: member.id ?? 0n,
          name: member.name,
          report: await ownReport(context, member),
        })),
      ),
    ]);
    const silent = asked.filter((each) => 'error' in each);
    const members = asked.filter((each) => 'metrics' in each);
    const found = [...findings(members, silent, Date.now() / 1_000), ...healthFindings(reports)];
    context.output.rows({
      simple: () => found.map((each) => line(context, each)),
      table: () =>
        table(
          ['CHECK', 'OK', 'SAYS', 'FIX'],
          found.map(({ check, ok, says, fix }) => [check, String(ok), says, fix]),
        ),
      json: () => found.map((each) => ({ ...each })),
      fields: (lines) => {
        for (const { check, ok, says, fix } of found)
          lines.quoted('Check', check).plain('Ok', ok).quoted('Says', says).quoted('Fix', fix).gap();
      },
    });
    if (found.some(({ ok }) => !ok)) throw new Exit(exitCodes.error, '');
  },
};

function line({ style }: Context, { check, ok, says, fix }: Finding): string {
  const mark = ok ? style.good('ok   ') : style.bad('wrong');
  return `${mark}  ${check.padEnd(12)}  ${says}\n${fix === '' ? '' : `       ${''.padEnd(12)}  fix: ${fix}\n`}`;
}

async function examined(
  context: Context,
  { name, endpoint }: MemberAsked,
  all: readonly MemberAsked[],
): Promise<Examined | Silent> {
  if (endpoint === '') return { name, error: 'it has not started yet' };
  try {
    const client = await context.clientOf([endpoint]);
    const status = await client.core.calls.call('status', {}, { kind: 'read', withoutLeader: true });
    const { text, clockAheadMs } = await page(
      endpoint,
      '/metrics',
      tlsOf(context.values),
      context.values.ms('command-timeout'),
    );
    const { version, leader, errors } = status;
    const leads = leader === headerOf(status).memberId;
    const alarms = errors.flatMap((error) => alarmOf(error, all) ?? []);
    return { name, version, leads, alarms, metrics: new MetricsText(text), clockAheadMs };
  } catch (error) {
    return { name, error: (error as Error).message };
  }
}

/** Asks the member directly, as its peers may be unable to reach it. */
async function ownReport(context: Context, { endpoint }: MemberAsked): Promise<Messages['MemberLook']['report']> {
  if (endpoint === '') return undefined;
  try {
    const client = await context.clientOf([endpoint]);
    const look = await client.core.calls.call('look', {}, { kind: 'read', withoutLeader: true });
    return look.members.find(({ id }) => id === headerOf(look).memberId)?.report;
  } catch {
    // etcd has no such call, and `examined` reports a member that does not respond.
    return undefined;
  }
}

/** Of etcd's text for an alarm; others say that there is no leader. */
function alarmOf(error: string, all: readonly MemberAsked[]): string | undefined {
  const [, id = '', kind = ''] = /^memberID:(\d+) alarm:(\w+)/.exec(error) ?? [];
  return kind === '' ? undefined : `${kind} of ${all.find((member) => String(member.id) === id)?.name ?? id}`;
}

export const doctorCommands: readonly Command[] = [doctor];
