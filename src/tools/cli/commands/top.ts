/**
 * `leasectl top` shows the members and the leases that expire next. It refreshes on a terminal, and prints once
 * otherwise. It uses two RPCs that etcd lacks: `Look` returns a status report from every member, and `Soonest` lists
 * the leases that expire next.
 */

import { setTimeout as pause } from 'node:timers/promises';
import { LeaseError } from '../../../client/errors.ts';
import { isTransient } from '../../../client/refusals.ts';
import { type Command, type Context, localRead } from '../context.ts';
import { formatError, generalError } from '../exit.ts';
import { valueFlag } from '../flags.ts';
import { withTextIds } from '../output/go-format.ts';
import { messageJson } from '../output/message.ts';
import type { ScreenSize } from '../output/style.ts';
import { type ClusterSample, renderScreen } from '../output/top-screen.ts';

const leasesMax = 100n;
/** The screen size for output to a pipe or file. */
const pageSize: ScreenSize = { columns: Number.POSITIVE_INFINITY, rows: 40 };

const enterFullScreen = '\u001b[?1049h\u001b[?25l';
const leaveFullScreen = '\u001b[?25h\u001b[?1049l';
const cursorHome = '\u001b[H';
const clearLine = '\u001b[K';
const clearBelow = '\u001b[J';

export const top: Command = {
  name: 'top',
  summary: 'Show a live view of the members, the heaviest clients and the leases that expire next',
  about: `Refreshes until interrupted on a terminal, and prints once otherwise. One endpoint is enough. Renewal rates, expiry rates
and the average expiry delay cover the last interval. Slow or hung disks, broken peer links and long pauses appear at the
top. With authentication, only root sees the heaviest clients.`,
  examples: ['top', 'top --interval=5s', 'top > page.txt'],
  flags: [valueFlag('interval', '1s', 'Refresh interval', 'duration')],
  prints: 'rows',
  noAbbreviation: true,
  handlesInterrupt: true,
  async run(context) {
    const { output, screenSize } = context;
    if (output.isSimple && screenSize !== undefined) await runLive(context, screenSize);
    else await printOnce(context);
  },
};

async function printOnce(context: Context): Promise<void> {
  const { output, values, style, interrupted } = context;
  const previous = output.isSimple ? await pollCluster(context) : undefined;
  if (previous !== undefined) {
    await pause(values.ms('interval'), undefined, { signal: interrupted }).catch(() => undefined);
  }
  const current = await pollCluster(context);
  const page = (): string => `${renderScreen(current, previous, pageSize, style).join('\n')}\n`;
  const members = current.members.map((member) => messageJson('MemberLook', member));
  output.rows({
    simple: () => [page()],
    table: page,
    json: () =>
      withTextIds({ members, soonest: current.soonest ? messageJson('SoonestResponse', current.soonest) : {} }),
    fields: (lines) => {
      for (const { id, name, report } of current.members) {
        lines.plain('ID', id).quoted('Name', name).plain('Answers', Boolean(report)).blankLine();
      }
      for (const { id, ttlMs } of current.soonest?.leases ?? []) {
        lines.plain('LeaseID', id).plain('TTLMs', ttlMs).blankLine();
      }
    },
  });
  if (current.soonest === undefined) throw generalError('this member cannot list leases now; try another endpoint');
}

async function runLive(context: Context, getSize: () => ScreenSize): Promise<void> {
  const { sink, values, style, interrupted } = context;
  let current = await pollCluster(context);
  let previous: ClusterSample | undefined;
  let errorLines: readonly string[] = [];
  sink.out(enterFullScreen);
  try {
    while (!interrupted.aborted) {
      const lines = [...errorLines, ...renderScreen(current, previous, getSize(), style)];
      sink.out(`${cursorHome}${lines.map((line) => `${line}${clearLine}`).join('\n')}${clearBelow}`);
      await pause(values.ms('interval'), undefined, { signal: interrupted }).catch(() => undefined);
      // An interrupt also cancels a poll that is waiting for unresponsive members.
      try {
        const next = await pollCluster(context);
        [previous, current, errorLines] = [current, next, []];
      } catch (error) {
        if (!(error instanceof LeaseError)) throw error;
        // Keep showing the result of the last poll until the members respond again.
        errorLines = [style.bad(formatError(error)), ''];
      }
    }
  } finally {
    sink.out(leaveFullScreen);
  }
}

async function pollCluster(context: Context): Promise<ClusterSample> {
  try {
    const [{ members }, soonest] = await Promise.all([
      context.call('look', {}, localRead, { signal: context.interrupted }),
      fetchExpiringLeases(context),
    ]);
    return { atMs: performance.now(), members, soonest };
  } catch (error) {
    if (!(error instanceof LeaseError) || error.code !== 'unimplemented') throw error;
    throw generalError('top requires leasehold; with other servers, use leasectl endpoint status --cluster');
  }
}

/**
 * An isolated member cannot list leases, but its report shows why, so the simple format continues without them. Other
 * formats fail.
 */
async function fetchExpiringLeases(context: Context): Promise<ClusterSample['soonest']> {
  try {
    return await context.call('soonest', { limit: leasesMax }, 'read', { signal: context.interrupted });
  } catch (error) {
    if (context.output.isSimple && isTransient(error)) return undefined;
    throw error;
  }
}
