/** Kills all three members at once on a busy machine, restarts them, and measures the time until a put succeeds. */
import { type ChildProcess, spawn } from 'node:child_process';
import { availableParallelism } from 'node:os';
import { setTimeout as pause } from 'node:timers/promises';
import { prepareTargets } from '../etcd-program.ts';
import { callUnary } from '../load/calls.ts';
import { Connection } from '../load/connection.ts';
import { paths, requests } from '../load/messages.ts';
import type { Benchmark, Target } from '../options.ts';
import { progress, type Row, table } from '../report.ts';
import { withFreshCluster } from './clusters.ts';

const prefix = 'bench/power/';
const keys = 1_000;
/** Retry interval per member. It is long, so that retries do not slow down members that start on a twentieth of a core. */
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

/** Seconds from the start of the three processes to the first successful put. `busy` is the number of other processes per core. */
function secondsToPut(target: Target, busy: number): Promise<number> {
  return withFreshCluster(target, async (cluster) => {
    const busyProcesses: ChildProcess[] = [];
    const connections = cluster.endpoints.map((endpoint) => new Connection(endpoint));
    const members = [...connections.keys()];
    let puts = 0;
    const put = async (member: number): Promise<boolean> => {
      let connection = connections[member] as Connection;
      if (connection.closed) {
        connection = new Connection(connection.endpoint);
        connections[member] = connection;
      }
      const request = requests.put(Buffer.from(`${prefix}${puts++ % keys}`), Buffer.from('v'));
      return (await callUnary(connection, paths.put, request)).code === 0;
    };
    try {
      const fillDeadlineMs = performance.now() + putMsMax;
      for (let succeeded = 0; succeeded < keys; ) {
        if (await put(0)) succeeded++;
        else if (performance.now() > fillDeadlineMs) throw new Error('puts are refused before the kill');
        else await pause(putEveryMs);
      }
      for (let n = 0; n < busy * availableParallelism(); n++)
        busyProcesses.push(spawn(process.execPath, ['-e', busyLoop], { stdio: 'ignore' }));
      await pause(settleMs);
      await Promise.all(members.map((member) => cluster.kill(member)));
      const startMs = performance.now();
      let firstPutMs = 0;
      for (const member of members) cluster.restart(member).catch(() => undefined);
      while (firstPutMs === 0) {
        if (performance.now() - startMs > putMsMax) throw new Error(`no put succeeded within ${putMsMax} ms`);
        for (const member of members)
          void put(member).then((succeeded) => {
            if (succeeded && firstPutMs === 0) firstPutMs = performance.now();
          });
        await pause(putEveryMs);
      }
      return (firstPutMs - startMs) / 1_000;
    } finally {
      for (const child of busyProcesses) child.kill('SIGKILL');
      for (const connection of connections) connection.close();
    }
  });
}
