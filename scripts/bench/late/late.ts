/** How long after its TTL an abandoned lease expires while the leader fails. */
import { median } from '../../../src/base/quantile.ts';
import { prepareTargets } from '../etcd-program.ts';
import { type Benchmark, select } from '../options.ts';
import { progress, type Row, table } from '../report.ts';
import { faults, faultTitle } from './faults.ts';
import { runScenario } from './scenario.ts';

export const late: Benchmark = {
  summary: `expiry delay while the leader is ${faults.join(', ')}`,
  defaults: { target: 'both', ttl: 5, leases: 2_500, only: '' },
  async run(options) {
    const selected = select(faults, options.only);
    const { targets } = prepareTargets(options.target);
    const rows: Row[] = [];
    for (const fault of selected) {
      for (const target of targets) {
        progress(`leader ${fault}: ${target}`);
        for (const group of await runScenario({
          target,
          fault,
          ttlSeconds: options.ttl,
          renewedLeases: options.leases,
        })) {
          const longest = group.unexpired > 0 ? 'did not expire' : Math.max(...group.lateSeconds);
          rows.push([
            faultTitle(group),
            target,
            median(group.lateSeconds),
            longest,
            group.leaderlessSeconds,
            group.early,
            group.renewedLost,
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
