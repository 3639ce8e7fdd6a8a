/** Kills all three members at once on a busy machine, restarts them, and measures the time until a put succeeds. */
import { type ChildProcess, spawn } from 'node:child_process';
import { availableParallelism } from 'node:os';
import { setTimeout as pause } from 'node:timers/promises';
import { until } from '../../../cluster/launcher/poll.ts';
import { withFreshCluster } from '../clusters.ts';
import { Connection } from '../connection.ts';
import { prepareTargets } from '../etcd-program.ts';
import type { Benchmark, Target } from '../options.ts';
import { progress, type Row, table } from '../report.ts';

const prefix = 'bench/power/';
const keys = 1_000;
/** Retry interval per member. It is long so that retries do not slow down members starting on a twentieth of a core. */
const putEveryMs = 100;
/** Time for the busy processes to start. */
const settleMs = 2_000;
const putMsMax = 120_000;
const busySecondsMax = 180;
/** Exits after a time limit, or when its parent does. */
const busyLoop = `const end = Date.now() + ${busySecondsMax}e3, parent = process.ppid;
while (Date.now() < end && process.ppid === parent);`;

export const power: Benchmark = {
  summary: 'time to the first put after all members are killed and restarted on a busy host',
  defaults: { target: 'both', busy: 20 },
  async run(options) {
    const rows: Row[] = [];
    for (const target of prepareTargets(options.target).targets) {
      progress(`restarting ${target}`);
      rows.push([target, await secondsToPut(target, options.busy)]);
    }
    return table(['Server', 'First put, s'], rows);
  },
};

/** Seconds from starting the members to the first successful put. `busy` is the number of other processes per core. */
function secondsToPut(target: Target, busy: number): Promise<number> {
  return withFreshCluster(target, async (cluster) => {
    const busyProcesses: ChildProcess[] = [];
    const connections = cluster.endpoints.map((endpoint) => new Connection(endpoint));
    const { members } = cluster;
    let puts = 0;
    const put = (connection: Connection): Promise<unknown> =>
      connection
        .call('put', { key: Buffer.from(`${prefix}${puts++ % keys}`), value: Buffer.from('v') })
        .catch(() => false);
    try {
      for (let n = 0; n < keys; n++) {
        await until(() => put(connections[0] as Connection), 'a put', putMsMax, putEveryMs);
      }
      for (let n = 0; n < busy * availableParallelism(); n++) {
        busyProcesses.push(spawn(process.execPath, ['-e', busyLoop], { stdio: 'ignore' }));
      }
      await pause(settleMs);
      await Promise.all(members.map((member) => member.stop('SIGKILL')));
      const startMs = performance.now();
      let firstPutMs = 0;
      for (const member of members) member.start();
      while (firstPutMs === 0) {
        if (performance.now() - startMs > putMsMax) throw new Error(`no put succeeded within ${putMsMax} ms`);
        for (const connection of connections) {
          void put(connection).then((succeeded) => {
            if (succeeded && firstPutMs === 0) firstPutMs = performance.now();
          });
        }
        await pause(putEveryMs);
      }
      return (firstPutMs - startMs) / 1_000;
    } finally {
      for (const child of busyProcesses) child.kill('SIGKILL');
      for (const connection of connections) connection.close();
    }
  });
}
