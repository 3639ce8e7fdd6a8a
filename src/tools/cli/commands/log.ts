/**
 * `leasectl log` prints the write-ahead log of a stopped member. It contacts no cluster and does not modify the data
 * directory.
 */
import { type Command, type Context, requireOneArgument } from '../context.ts';
import { badArgs, badFeature, generalError } from '../exit.ts';
import { valueFlag } from '../flags.ts';
import { formatJson } from '../output/go-format.ts';

export const log: Command = {
  name: 'log',
  usage: '<data-dir>',
  summary: "Print the commands in a stopped member's write-ahead log",
  about: `Reads the data directory without changing it, and prints one entry per line. With -w json, entries include their values.
Old entries are missing, because the log is truncated once the backend has stored their effects.`,
  examples: ['log /var/lib/leasehold/data --last=20', 'log /var/lib/leasehold/data --from=1200 --to=1300 -w json'],
  flags: [
    valueFlag('from', '0', 'Index of the first entry', 'number'),
    valueFlag('to', '0', 'Index of the last entry', 'number'),
    valueFlag('last', '0', 'Print only the last N entries', 'number'),
  ],
  noAbbreviation: true,
  async run(context) {
    const root = requireOneArgument(context, "log expects a member's data directory");
    const format = context.values.text('write-out');
    if (format !== 'simple' && format !== 'json') throw badFeature(`${format} not supported as output format`);
    const [from, to, lastCount] = [parseBound(context, 'from'), parseBound(context, 'to'), parseBound(context, 'last')];
    if (lastCount > 0 && from + to > 0) throw badArgs('--last cannot be combined with --from or --to');
    const { openOfflineWal } = await import('../../../storage/wal/offline-reader.ts');
    const { formatEntry } = await import('../log/format.ts');
    const wal = await openOfflineWal(root).catch(rethrowAsExit);
    const first = Math.max(wal.first, lastCount > 0 ? wal.last - lastCount + 1 : from);
    const last = to === 0 ? wal.last : Math.min(to, wal.last);
    if (first > last && from + to > 0) throw generalError(`${root}: ${describeRange(wal)}`);
    const hex = context.values.isOn('hex');
    let unreadableCount = 0;
    await wal.read(first, last, (entry) => {
      const formatted = formatEntry(entry, hex);
      if (formatted.unreadable !== undefined) unreadableCount += 1;
      context.sink.out(`${format === 'json' ? formatJson(formatted.json) : formatted.text}\n`);
    });
    if (wal.damage !== undefined) throw generalError(wal.damage.message);
    if (unreadableCount > 0) throw generalError(`${unreadableCount} of these entries cannot be read`);
  },
};

/** Parses a non-negative flag, where 0 means no bound. */
function parseBound({ values }: Context, name: string): number {
  const value = Number(values.number(name));
  if (value < 0) throw badArgs(`--${name} is ${value}; entries are counted from 1`);
  return value;
}

function describeRange({ first, last }: { readonly first: number; readonly last: number }): string {
  return first > last ? 'the log holds no entry' : `the log holds entries ${first} to ${last}`;
}

/** Converts a data directory error into a one-line message. */
function rethrowAsExit(error: unknown): never {
  throw error instanceof Error && error.name === 'DataDirError' ? generalError(error.message) : error;
}
