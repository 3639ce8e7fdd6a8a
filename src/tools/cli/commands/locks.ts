/** `leasectl locks` lists the locks, semaphores and elections that are in use. */

import type { LockHolder, LockInfo } from '../../../client/client.ts';
import { hasCode } from '../../../client/errors.ts';
import { escapeControls } from '../../../client/listing/escape.ts';
import { formatHeld, formatParticipants, lockRows } from '../../../client/listing/format.ts';
import { parsePartitionKey } from '../../../client/listing/partition-keys.ts';
import { decodeUtf8 } from '../../../client/listing/text.ts';
import { scanLocks } from '../../../client/lock/scan.ts';
import { afterNamespace, type Command, type Context, suggestCommand } from '../context.ts';
import { badArgs, formatError, generalError } from '../exit.ts';
import { valueFlag } from '../flags.ts';
import { readOrUseLocalCopy } from '../local-copy.ts';
import { withTextIds } from '../output/go-format.ts';
import { alignColumns, columnWidth, formatTable } from '../output/table.ts';
import { type FieldLines, formatCount } from '../output/text.ts';

type Row = readonly string[];

interface Query {
  readonly prefix: string;
  readonly limit: number;
  /** Whether `--held-over` is given. */
  readonly isHeldOver: boolean;
  /**
   * Whether a holder is to be listed; without `--held-over`, all are. Undefined if that cannot be decided, because its
   * hold time is unknown or a lower bound below `--held-over`. Such a holder is not listed, but counted in a note.
   */
  readonly selects: (holder: LockHolder) => boolean | undefined;
}

interface Listing {
  /** The locks with a selected holder. */
  readonly found: readonly LockInfo[];
  readonly more: boolean;
  readonly isLocal: boolean;
  /** The number of holders that were left out because their hold times are not known well enough. */
  readonly undecided: number;
  /** Whether the server reported any hold time. */
  readonly hasTimes: boolean;
}

const titles = ['NAME', 'KIND', 'TOKEN', 'HELD', 'EXPIRES', 'WAITERS', 'HOLDER', 'WAITING'];
const holderColumn = titles.indexOf('HOLDER');
/** The number of locks between two updates of the progress line. */
const progressInterval = 1_000;

export const locks: Command = {
  name: 'locks',
  usage: '[prefix]',
  summary: 'List locks, semaphores and elections with their holders',
  about: `Prints a line for each holder, with its fencing token, how long it has held the lock (>= marks a lower bound), the
remaining TTL of its lease, and the first waiters. The json and fields formats list all waiters. Without a quorum, it
shows one member's local copy. Needs permission to read all keys with the prefix. See docs/develop/locks.md.`,
  examples: ['locks', 'locks invoice/ --limit=20', 'locks --held-over=5m', 'locks -w json'],
  flags: [
    valueFlag('namespace', '', 'The namespace of the locks'),
    valueFlag('limit', '0', 'Maximum number of locks; 0 lists all', 'number'),
    valueFlag(
      'held-over',
      '0',
      'Only holders that are known to have held for this long, and of partitions only those that block the next owner',
      'duration',
    ),
  ],
  prints: 'rows',
  noAbbreviation: true,
  async run(context) {
    const { output, sink } = context;
    const query = parseQuery(context);
    const listing = await readOrUseLocalCopy(context, (isLocal) => readLocks(context, query, isLocal));
    const { found, more, isLocal, undecided, hasTimes } = listing;
    if (undecided > 0 && !hasTimes) {
      throw generalError('the server did not report hold times, which etcd lacks; omit --held-over');
    }
    const rows = (): readonly Row[] => found.flatMap((lock) => toRows(lock, query));
    const selected = found.map((lock) => ({ ...lock, holders: lock.holders.filter(query.selects) }));
    output.rows({
      simple: () => alignRows([titles, ...rows()]),
      table: () => formatTable(titles, rows()),
      json: () =>
        withTextIds({
          locks: selected.map((lock) => ({
            ...lock,
            holders: lock.holders.map(({ remaining, ...holder }) => ({ ...holder, leftMs: remaining })),
            waiters: lock.waiters.map((waiter) => ({ ...waiter })),
          })),
          more,
          isLocal,
          undecided,
        }),
      fields: (lines) => {
        if (isLocal) lines.plain('IsLocal', true);
        for (const lock of selected) addFields(lines, lock);
      },
    });
    if (undecided > 0) {
      sink.err(
        `holders that may also have held for that long: ${formatCount(undecided)}; omit --held-over to see them\n`,
      );
    }
    // The client adds the namespace itself, so a prefix that repeats it is a likely cause of an empty list.
    const unqualifiedPrefix = afterNamespace(context, query.prefix);
    if (found.length === 0 && unqualifiedPrefix !== undefined) {
      const command = suggestCommand(context, 'locks', { name: unqualifiedPrefix || undefined });
      sink.err(`names omit the namespace, so try ${escapeControls(command)}\n`);
    }
    if (more && output.isSimple) sink.err('there are more; raise --limit, or give a longer prefix\n');
  },
};

function parseQuery({ args, values }: Context): Query {
  if (args.length > 1) throw badArgs('locks takes at most one argument, a prefix of the names');
  const limit = Number(values.number('limit'));
  if (limit < 0) throw badArgs('--limit must be 0 or more');
  const heldMsMin = values.ms('held-over');
  if (heldMsMin < 0) throw badArgs('--held-over must not be negative; use a duration such as 5m');
  const selects: Query['selects'] = ({ heldMs, isHeldLowerBound }) => {
    if ((heldMs ?? 0) >= heldMsMin) return true;
    return heldMs === undefined || isHeldLowerBound ? undefined : false;
  };
  return { prefix: args[0] ?? '', limit: limit || Number.POSITIVE_INFINITY, isHeldOver: heldMsMin > 0, selects };
}

async function readLocks(context: Context, query: Query, isLocal: boolean): Promise<Listing> {
  const { prefix, limit, isHeldOver, selects } = query;
  const { sink, interrupted: signal, isStderrTerminal } = context;
  const listing = { found: [] as LockInfo[], more: false, isLocal, undecided: 0, hasTimes: false };
  let readCount = 0;
  try {
    for await (const lock of scanLocks((await context.client()).leaseParts, { prefix, signal }, { isLocal })) {
      if (isHeldOver && isSettledPartition(lock)) continue;
      const isSelected = lock.holders.some(selects);
      if (isSelected && listing.found.length === limit) return { ...listing, more: true };
      if (isSelected) listing.found.push(lock);
      listing.undecided += lock.holders.filter((holder) => selects(holder) === undefined).length;
      listing.hasTimes ||= lock.holders.some(({ heldMs }) => heldMs !== undefined);
      if (++readCount % progressInterval === 0 && isStderrTerminal) sink.err(`\rread ${formatCount(readCount)} locks`);
    }
    return listing;
  } catch (error) {
    if (hasCode(error, 'permission_denied')) {
      throw generalError(`${formatError(error)}; give a prefix that the user may read`);
    }
    if (hasCode(error, 'compacted')) {
      throw generalError('the history was compacted during the listing; try again, or give a longer prefix');
    }
    throw error;
  } finally {
    if (readCount >= progressInterval && isStderrTerminal) sink.err('\n');
  }
}

/**
 * Whether this is the lock of a partition for which nobody waits. Its owner is meant to hold it for as long as it runs,
 * so a long hold is no sign of a stuck holder.
 */
function isSettledPartition({ holders, waiters }: LockInfo): boolean {
  return waiters.length === 0 && holders.every(({ key }) => parsePartitionKey(decodeUtf8(key)) !== undefined);
}

/** Only the first row of a lock names its waiters. */
function toRows(lock: LockInfo, { selects }: Query): readonly Row[] {
  // `lockRows` returns one row for each holder, in order, without the column HELD and the waiters.
  const rows = lockRows(lock, (ms) => `${ms / 1_000} s`).flatMap((row, index) => {
    const holder = lock.holders[index] as LockHolder;
    return selects(holder) ? [row.toSpliced(titles.indexOf('HELD'), 0, formatHeld(holder))] : [];
  });
  return rows.map((row, index) => [...row, index === 0 ? formatParticipants(lock.waiters) : '']);
}

/** `alignColumns` would align the holders to the right. Padding them to one width first keeps them on the left. */
function alignRows(rows: readonly Row[]): readonly string[] {
  const width = columnWidth(rows.map((row) => row[holderColumn] ?? ''));
  const padded = rows.map((row) => row.with(holderColumn, (row[holderColumn] ?? '').padEnd(width)));
  return alignColumns(padded, { leftAligned: 2 }).map((line) => `${line}\n`);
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
    if (holder?.heldMs !== undefined) {
      lines.plain('HeldMs', holder.heldMs).plain('IsHeldLowerBound', holder.isHeldLowerBound === true);
    }
  }
  lines.blankLine();
}
