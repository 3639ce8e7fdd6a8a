/** `leasectl partitions` shows who owns the partitions of each group, and which have no owner or keep failing. */
import { hasCode } from '../../../client/errors.ts';
import { KeyScan } from '../../../client/listing/key-scan.ts';
import type { PartitionKey } from '../../../client/listing/partition-keys.ts';
import {
  formatPartitions,
  type PartitionGroup,
  partitionRows,
  partitionTitles,
  readPartitionGroups,
} from '../../../client/listing/partitions.ts';
import { partitionKeyPrefix } from '../../../proto/coordination-key.ts';
import type { Command, Context } from '../context.ts';
import { badArgs, formatError, generalError } from '../exit.ts';
import { openKeySource } from '../key-source.ts';
import { readOrUseLocalCopy } from '../local-copy.ts';
import { withTextIds } from '../output/go-format.ts';
import { alignColumns, formatTable } from '../output/table.ts';
import type { FieldLines } from '../output/text.ts';
import { namespaceFlag } from './jobs.ts';

/** For each row of a listing of all groups. */
const rangesMax = 8;

export const partitions: Command = {
  name: 'partitions',
  usage: '[group]',
  summary: 'List the instances of each group of partitions, and what is unowned or failing',
  about: `Lists the groups of "client.partitions" in every namespace that the user may read. An instance is ok, new (it has not yet
run for its TTL), avoided (its callbacks have failed) or leaving. Long lists of partitions are cut short, unless a group
is given. Without a leader, it shows one member's local copy. See docs/develop/partitions.md.`,
  examples: ['partitions', 'partitions tenants', 'partitions --namespace=shop/ -w json'],
  flags: [namespaceFlag],
  prints: 'rows',
  noAbbreviation: true,
  async run(context) {
    const { args, values, output } = context;
    if (args.length > 1) throw badArgs('partitions takes at most one argument, the name of a group');
    const [name] = args;
    const { groups, isLocal } = await readOrUseLocalCopy(context, (local) => readGroups(context, name, local));
    if (name !== undefined && groups.length === 0) {
      throw generalError(`no instance is in a group named ${JSON.stringify(name)}; see "leasectl partitions"`);
    }
    // A team sees its names without its namespace, as in `locks`.
    const hiddenLength = values.isGiven('namespace') ? 0 : values.text('namespace').length;
    const rows = groups.flatMap((group) =>
      partitionRows(
        { ...group, namespace: group.namespace.slice(hiddenLength) },
        name === undefined ? rangesMax : Number.POSITIVE_INFINITY,
      ),
    );
    output.rows({
      simple: () =>
        alignColumns([partitionTitles, ...rows], { leftAligned: partitionTitles.length }).map(
          (line) => `${line.trimEnd()}\n`,
        ),
      table: () => formatTable(partitionTitles, rows),
      json: () =>
        withTextIds({
          groups: groups.map((group) => ({ ...group, instances: group.instances.map((each) => ({ ...each })) })),
          isLocal,
        }),
      fields: (lines) => {
        if (isLocal) lines.plain('IsLocal', true);
        for (const group of groups) addFields(lines, group);
      },
    });
  },
};

/** `name` may include the namespace, as the names in the list do. */
async function readGroups(
  context: Context,
  name: string | undefined,
  isLocal: boolean,
): Promise<{ readonly groups: readonly PartitionGroup[]; readonly isLocal: boolean }> {
  const namespace = context.values.text('namespace');
  const prefix = context.values.isGiven('namespace') ? namespace + partitionKeyPrefix : namespace;
  const selects = (key: PartitionKey): boolean =>
    name === undefined || key.name === name || [name, namespace + name].includes(key.namespace + key.name);
  try {
    const scan = new KeyScan(await openKeySource(context, isLocal));
    return { groups: await readPartitionGroups(scan, prefix, selects), isLocal };
  } catch (error) {
    if (!hasCode(error, 'permission_denied')) throw error;
    throw generalError(`${formatError(error)}; give a --namespace in which the user may read "${partitionKeyPrefix}"`);
  }
}

function addFields(lines: FieldLines, { namespace, name, count, instances, unowned, failing }: PartitionGroup): void {
  const format = (list: readonly number[]): string => formatPartitions(list, Number.POSITIVE_INFINITY);
  lines.quoted('Namespace', namespace).quoted('Name', name).plain('Count', count);
  lines.quoted('Unowned', format(unowned)).quoted('Failing', format(failing));
  for (const { lease, host = '', pid = 0, label = '', status, partitions: owned, error = '' } of instances) {
    lines.lease('Lease', lease);
    lines.quoted('Host', host).plain('PID', pid).quoted('Label', label).quoted('Status', status);
    lines.quoted('Partitions', format(owned)).quoted('Error', error);
  }
  lines.blankLine();
}
