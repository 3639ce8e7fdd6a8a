/** `leasectl top`: members and the leases that end first, drawn again every second on a terminal, once elsewhere. */
import { setTimeout as pause } from 'node:timers/promises';
import { LeaseError } from '../client/errors.ts';
import type { Command, Context } from './context.ts';
import { errorText } from './errors.ts';
import { Exit, exitCodes } from './exit.ts';
import { valueFlag } from './flags.ts';
import { messageJson } from './output/message.ts';
import { type Look, type Size, screen } from './top/screen.ts';

const leasesMax = 100n;
/** A page for a pipe or a file. */
const pageSize: Size = { columns: Number.POSITIVE_INFINITY, rows: 40 };

const enter = '\u001b[?1049h\u001b[?25l';
const leave = '\u001b[?25h\u001b[?1049l';
const home = '\u001b[H';
const clearLine = '\u001b[K';
const clearBelow = '\u001b[J';

const top: Command = {
  name: 'top',
  usage: '',
  summary: 'Show a live view of the members, the heaviest clients and the leases that expire next',
  about: `Refreshes until interrupted on a terminal, and prints once otherwise. One endpoint is enough. Renewal rates, expiry rates
and the average expiry delay cover the last interval. Slow or hung disks, broken peer links and long pauses appear at the
top. With authentication, only root sees the heaviest clients.`,
  examples: ['top', 'top --interval=5s', 'top > page.txt'],
  flags: [valueFlag('interval', '1s', 'Refresh interval', 'duration')],
  prints: 'rows',
  typedWhole: true,
  endsItself: true,
  async run(context) {
    const { output, screenSize } = context;
    if (output.isSimple && screenSize !== undefined) await live(context, screenSize);
    else await once(context);
  },
};

async function once(context: Context): Promise<void> {
  const { output, values, style, interrupted } = context;
  const before = output.isSimple ? await look(context) : undefined;
  if (before !== undefined)
    await pause(values.ms('interval'), undefined, { signal: interrupted }).catch(() => undefined);
  const now = await look(context);
  const members = now.members.map((member) => messageJson('MemberLook', member));
  output.rows({
    simple: () => screen(now, before, pageSize, style).map((line) => `${line}\n`),
    table: () => `${screen(now, before, pageSize, style).join('\n')}\n`,
    json: () => ({ members, soonest: now.soonest ? messageJson('SoonestResponse', now.soonest) : {} }),
    fields: (lines) => {
      for (const { id, name, report } of now.members)
        lines.plain('ID', id).quoted('Name', name).plain('Answers', Boolean(report)).gap();
      for (const { id, ttlMs } of now.soonest?.leases ?? []) lines.plain('LeaseID', id).plain('TTLMs', ttlMs).gap();
    },
  });
  if (now.soonest === undefined)
    throw new Exit(exitCodes.error, 'this member cannot list leases now; try another endpoint');
}

async function live(context: Context, sizeNow: () => Size): Promise<void> {
  const { sink, values, style, interrupted } = context;
  let now = await look(context);
  let before: Look | undefined;
  let trouble: readonly string[] = [];
  sink.out(enter);
  try {
    while (!interrupted.aborted) {
      const lines = [...trouble, ...screen(now, before, sizeNow(), style)];
      sink.out(`${home}${lines.map((line) => `${line}${clearLine}`).join('\n')}${clearBelow}`);
      await pause(values.ms('interval'), undefined, { signal: interrupted }).catch(() => undefined);
      // An interrupt also ends a look at members that do not answer.
      try {
        const next = await look(context);
        [before, now, trouble] = [now, next, []];
      } catch (error) {
        if (!(error instanceof LeaseError)) throw error;
        // The last page stays until members answer again.
        trouble = [style.bad(errorText(error)), ''];
      }
    }
  } finally {
    sink.out(leave);
  }
}

async function look(context: Context): Promise<Look> {
  try {
    const [{ members }, soonest] = await Promise.all([
      context.call('look', {}, { kind: 'read', withoutLeader: true }, { signal: context.interrupted }),
      soonestLeases(context),
    ]);
    return { atMs: performance.now(), members, soonest };
  } catch (error) {
    if (!(error instanceof LeaseError) || error.code !== 'unimplemented') throw error;
    throw new Exit(
      exitCodes.error,
      'top needs members of leasehold 0.2.0; for others: leasectl endpoint status --cluster',
    );
  }
}

/** A member that is cut off cannot list leases, but its report shows why. Output for programs is complete or absent. */
async function soonestLeases(context: Context): Promise<Look['soonest']> {
  try {
    return await context.call('soonest', { limit: leasesMax }, 'read', { signal: context.interrupted });
  } catch (error) {
    if (context.output.isSimple && error instanceof LeaseError && error.retryable) return undefined;
    throw error;
  }
}

export const topCommands: readonly Command[] = [top];
