/** Kills all three members at once on a busy machine, restarts them, and measures the time until a put succeeds. */
import { type ChildProcess, spawn } from 'node:child_process';
import { availableParallelism } from 'node:os';
import { setTimeout as pause } from 'node:timers/promises';
import { prepareTargets } from '../etcd-program.ts';
import { ask } from '../load/ask.ts';
import { Connection } from '../load/connection.ts';
import { paths, requests } from '../load/messages.ts';
import type { Benchmark, Target } from '../options.ts';
import { progress, type Row, table } from '../report.ts';
import { onFresh } from './clusters.ts';

const prefix = 'bench/power/';
const keys = 1_000;
/** Interval per member. Longer than necessary, as members that start on a twentieth of a core should have little else to do. */
const putEveryMs = 100;
/** Time for the busy processes to start. */
const calmMs = 2_000;
const putMsMax = 120_000;
const busySecondsMax = 180;
/** Ends by itself, and with its parent. */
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

/** Seconds from the start of the three processes to the first answered put. `busy` is the number of other processes per core. */
function secondsToPut(target: Target, busy: number): Promise<number> {
  return onFresh(target, async (cluster) => {
    const others: ChildProcess[] = [];
    const connections = cluster.endpoints.map((endpoint) => new Connection(endpoint));
    const places = [...connections.keys()];
    let puts = 0;
    const put = async (place: number): Promise<boolean> => {
      let connection = connections[place] as Connection;
      if (connection.closed) {
        connection = new Connection(connection.endpoint);
        connections[place] = connection;
      }
      const request = requests.put(Buffer.from(`${prefix}${puts++ % keys}`), Buffer.from('v'));
      return (await ask(connection, paths.put, request)).code === 0;
    };
    try {
      const filledMs = performance.now() + putMsMax;
      for (let taken = 0; taken < keys; ) {
        if (await put(0)) taken++;
        else if (performance.now() > filledMs) throw new Error('puts are refused before the kill');
        else await pause(putEveryMs);
      }
      for (let n = 0; n < busy * availableParallelism(); n++)
        others.push(spawn(process.execPath, ['-e', busyLoop], { stdio: 'ignore' }));
      await pause(calmMs);
      await Promise.all(places.map((place) => cluster.kill(place)));
      const startMs = performance.now();
      let takenMs = 0;
      for (const place of places) cluster.restart(place).catch(() => undefined);
      while (takenMs === 0) {
        if (performance.now() - startMs > putMsMax) throw new Error(`no put was taken within ${putMsMax} ms`);
        for (const place of places)
          void put(place).then((taken) => {
            if (taken && takenMs === 0) takenMs = performance.now();
          });
        await pause(putEveryMs);
      }
      return (takenMs - startMs) / 1_000;
    } finally {
      for (const other of others) other.kill('SIGKILL');
      for (const connection of connections) connection.close();
    }
  });
}
