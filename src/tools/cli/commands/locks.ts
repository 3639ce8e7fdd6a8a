/** `leasectl locks` lists the locks, semaphores and elections that are in use. */

import type { LockInfo } from '../../../client/client.ts';
import { hasCode } from '../../../client/errors.ts';
import { lockRows } from '../../../client/listing/format.ts';
import type { Command, Context } from '../context.ts';
import { badArgs, formatError, generalError } from '../exit.ts';
import { valueFlag } from '../flags.ts';
import { withTextIds } from '../output/go-format.ts';
import { alignColumns, formatTable } from '../output/table.ts';
import { type FieldLines, formatCount } from '../output/text.ts';

const titles = ['NAME', 'KIND', 'TOKEN', 'EXPIRES', 'WAITERS', 'HOLDER'];
/** The number of locks between two updates of the progress line. */
const progressInterval = 1_000;

export const locks: Command = {
  name: 'locks',
  usage: '[prefix]',
  summary: 'List locks, semaphores and elections with their holders',
  about: `Prints a line for each holder, with its fencing token and the remaining TTL of its lease. The json and fields formats
also identify the waiters. Needs permission to read all keys with the prefix. See docs/develop/locks.md.`,
  examples: ['locks', 'locks invoice/ --limit=20', 'locks -w json'],
  flags: [valueFlag('limit', '0', 'Maximum number of locks; 0 lists all', 'number')],
  prints: 'rows',
  noAbbreviation: true,
  async run(context) {
    if (context.args.length > 1) throw badArgs('locks takes at most one argument, a prefix of the names');
    const limit = Number(context.values.number('limit'));
    if (limit < 0) throw badArgs('--limit must be 0 or more');
    const { found, more } = await readLocks(context, context.args[0] ?? '', limit || Number.POSITIVE_INFINITY);
    const rows = (): (readonly string[])[] => found.flatMap((lock) => lockRows(lock, (ms) => `${ms / 1_000} s`));
    context.output.rows({
      simple: () => alignColumns([titles, ...rows()], { leftAligned: 2 }).map((line) => `${line}\n`),
      table: () => formatTable(titles, rows()),
      json: () =>
        withTextIds({
          locks: found.map((lock) => ({
            ...lock,
            holders: lock.holders.map(({ remaining, ...holder }) => ({ ...holder, leftMs: remaining })),
            waiters: lock.waiters.map((waiter) => ({ ...waiter })),
          })),
          more,
        }),
      fields: (lines) => {
        for (const lock of found) addFields(lines, lock);
      },
    });
    if (more && context.output.isSimple) context.sink.err('there are more; raise --limit, or give a longer prefix\n');
  },
};

async function readLocks(
  { client, sink, interrupted, isStderrTerminal }: Context,
  prefix: string,
  limit: number,
): Promise<{ readonly found: readonly LockInfo[]; readonly more: boolean }> {
  const found: LockInfo[] = [];
  try {
    for await (const lock of (await client()).scanLocks({ prefix, signal: interrupted })) {
      if (found.length === limit) return { found, more: true };
      if (found.push(lock) % progressInterval === 0 && isStderrTerminal) {
        sink.err(`\rread ${formatCount(found.length)} locks`);
      }
    }
    return { found, more: false };
  } catch (error) {
    if (hasCode(error, 'permission_denied')) {
      throw generalError(`${formatError(error)}; give a prefix that the user may read`);
    }
    if (hasCode(error, 'compacted')) {
      throw generalError('the history was compacted during the listing; try again, or give a longer prefix');
    }
    throw error;
  } finally {
    if (found.length >= progressInterval && isStderrTerminal) sink.err('\n');
  }
}

function addFields(lines: FieldLines, { name, kind, limit, holders, waiters, blockedBy }: LockInfo): void {
  lines.quoted('Name', name).quoted('Kind', kind);
  if (limit !== undefined) lines.plain('Limit', limit);
  if (blockedBy !== undefined) lines.quoted('BlockedBy', blockedBy);
  for (const [index, { key, token, lease, host = '', pid = 0, label = '' }] of [...holders, ...waiters].entries()) {
    const holder = holders[index];
    lines
      .quoted(holder === undefined ? 'Waiter' : 'Holder', key)
      .plain('Token', token)
      .lease('Lease', lease);
    lines.quoted('Host', host).plain('PID', pid).quoted('Label', label);
    if (holder?.remaining !== undefined) lines.plain('LeftMs', holder.remaining);
  }
  lines.blankLine();
}
