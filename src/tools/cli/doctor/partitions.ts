/** The check of the applications' partitions. It reads their keys, so it works with etcd too. */
import { setTimeout as sleep } from 'node:timers/promises';
import { LeaseError } from '../../../client/errors.ts';
import { KeyScan } from '../../../client/listing/key-scan.ts';
import { type PartitionGroup, readPartitionGroups } from '../../../client/listing/partitions.ts';
import { type Context, suggestCommand } from '../context.ts';
import { openKeySource } from '../key-source.ts';
import type { Finding } from './checks.ts';

/** Keeps the command quick on a cluster with millions of keys. */
const keysMax = 200_000;
/** A partition that moves is unowned for a moment, so a problem is read a second time. */
const recheckMs = 1_000;
const groupsShown = 5;

/** There is no finding without groups, or if the keys cannot be read: other checks report the cause of that. */
export async function partitionFindings(context: Context): Promise<readonly Finding[]> {
  try {
    const scan = new KeyScan(await openKeySource(context, false));
    const read = (): Promise<readonly PartitionGroup[]> => readPartitionGroups(scan, '', undefined, keysMax);
    let groups = await read();
    if (groups.some(({ unowned }) => unowned.length > 0)) groups = await sleep(recheckMs).then(read);
    return groups.length === 0 ? [] : [judge(context, groups, scan.isComplete)];
  } catch (error) {
    if (error instanceof LeaseError) return [];
    throw error;
  }
}

function judge(context: Context, groups: readonly PartitionGroup[], isComplete: boolean): Finding {
  const problems = groups.flatMap(({ namespace, name, count, instances, unowned, failing }) => {
    const avoided = instances.filter(({ status }) => status === 'avoided');
    const parts = [
      ...(unowned.length > 0 ? [`${unowned.length} of ${count} unowned`] : []),
      ...(failing.length > 0 ? [`${failing.length} of ${count} failing`] : []),
      ...(avoided.length > 0 ? [`${avoided.length} of ${instances.length} instances avoided`] : []),
    ];
    return parts.length === 0 ? [] : [`${namespace}${name}: ${parts.join(', ')}`];
  });
  const ok = problems.length === 0;
  const more = problems.length > groupsShown ? [`and ${problems.length - groupsShown} more`] : [];
  const says = ok ? 'all are owned' : [...problems.slice(0, groupsShown), ...more].join('; ');
  return {
    check: 'partitions',
    ok,
    says: isComplete ? says : `${says} (among the first ${keysMax} keys)`,
    fix: ok
      ? ''
      : `${suggestCommand(context, 'partitions')} shows the instances and their errors: docs/develop/partitions.md#seeing-who-owns-what`,
  };
}
