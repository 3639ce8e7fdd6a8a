/**
 * `leasectl lease list` prints lease IDs as etcdctl does. With `--wide`, it adds TTLs and keys. `withItsKeys` marks a
 * key-bound lease.
 */
import type { LeaseInfo } from '../../../client/client.ts';
import type { Command, Context } from '../context.ts';
import { switchFlag, valueFlag } from '../flags.ts';
import type { FlagValues } from '../global-flags.ts';
import { hex16 } from '../output/go-format.ts';
import { alignColumns, formatTable } from '../output/table.ts';
import { formatKeyList, formatRemaining } from '../output/text.ts';

const isWide = (values: FlagValues): boolean =>
  values.isOn('wide') || values.isOn('without-keys') || values.text('prefix') !== '' || values.ms('left-below') > 0;

export const leaseList: Command = {
  name: 'lease list',
  summary: 'List all active leases',
  about: 'With --wide or a filter, prints the remaining time, TTL and keys of each lease, sorted by remaining time.',
  examples: ['lease list --wide', 'lease list --prefix=workers/ --left-below=5s', 'lease list --without-keys -w json'],
  flags: [
    switchFlag('wide', 'Show remaining times and keys'),
    valueFlag('prefix', '', 'Only leases that have a key with this prefix'),
    valueFlag('left-below', '0s', 'Only leases with less than this time remaining', 'duration'),
    switchFlag('without-keys', 'Only leases without keys'),
  ],
  prints: (values) => (isWide(values) ? 'rows' : 'responses'),
  async run(context) {
    if (isWide(context.values)) return showWide(context);
    const message = await context.call('leaseLeases', {}, 'read');
    const { leases } = message;
    context.output.showLease({
      type: 'LeaseLeasesResponse',
      message,
      simple: () => [`found ${leases.length} leases\n`, ...leases.map(({ ID }) => `${hex16(ID)}\n`)],
      fields: (lines) => {
        for (const { ID } of leases) lines.lease('ID', ID);
      },
      json: () => ({ leases: leases.map(({ ID }) => ({ id: ID })) }),
    });
  },
};

const titles = ['LEASE', 'EXPIRES', 'TTL', 'KEYS'];

async function showWide({ client, values, output, interrupted }: Context): Promise<void> {
  const leases: LeaseInfo[] = [];
  const prefix = values.text('prefix') || undefined;
  const leftBelow = values.ms('left-below') || undefined;
  const options = { prefix, leftBelow, withoutKeys: values.isOn('without-keys'), signal: interrupted };
  for await (const lease of (await client()).scanLeases(options)) leases.push(lease);
  leases.sort((a, b) => a.remaining - b.remaining);
  output.rows({
    simple: () => alignColumns([titles, ...leases.map(leaseCells)], { leftAligned: 1 }).map((line) => `${line}\n`),
    table: () => formatTable(titles, leases.map(leaseCells)),
    json: () => ({
      leases: leases.map(({ id, ttl, remaining, keyCount, keys, withItsKeys }) => {
        return {
          id: hex16(id),
          grantedMs: ttl,
          leftMs: remaining,
          keyCount,
          keys,
          ...(withItsKeys ? { withItsKeys } : {}),
        };
      }),
    }),
    fields: (lines) => {
      for (const { id, ttl, remaining, keyCount, keys } of leases) {
        lines.lease('ID', id).plain('GrantedMs', ttl).plain('LeftMs', remaining).plain('KeyCount', keyCount);
        for (const key of keys) lines.quoted('Key', key);
        lines.blankLine();
      }
    },
  });
}

function leaseCells({ id, ttl, remaining, keyCount, keys, withItsKeys }: LeaseInfo): readonly string[] {
  const keysText = [formatKeyList(keys, keyCount), withItsKeys ? '(ends with its keys)' : '']
    .filter(Boolean)
    .join('  ');
  return [hex16(id), formatRemaining(remaining), `${ttl / 1_000} s`, keysText || '-'];
}
