/** How long after its TTL an abandoned lease expires while the leader fails. */
import { median } from '../../../src/base/quantile.ts';
import { prepareTargets } from '../etcd-program.ts';
import { type Benchmark, select } from '../options.ts';
import { progress, type Row, table } from '../report.ts';
import { scene } from './scene.ts';
import { titleOf, troubles } from './troubles.ts';

export const late: Benchmark = {
  summary: `expiry delay while the leader is ${troubles.join(', ')}`,
  defaults: { target: 'both', ttl: 5, leases: 2_500, only: '' },
  async run(options) {
    const selected = select(troubles, options.only);
    const { targets } = prepareTargets(options.target);
    const rows: Row[] = [];
    for (const trouble of selected) {
      for (const target of targets) {
        progress(`leader ${trouble}: ${target}`);
        for (const group of await scene({ target, trouble, ttlSeconds: options.ttl, kept: options.leases })) {
          const longest = group.stillThere > 0 ? 'did not expire' : Math.max(...group.lateSeconds);
          rows.push([
            titleOf(group),
            target,
            median(group.lateSeconds),
            longest,
            group.unledSeconds,
            group.early,
            group.keptLost,
          ]);
        }
      }
    }
    return table(
      [
        'Fault',
        'Server',
        'Median delay, s',
        'Longest delay, s',
        'No leader, s',
        'Expired early',
        'Renewed leases lost',
      ],
      rows,
    );
  },
};
