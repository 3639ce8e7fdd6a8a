/** The program of the worker thread of `maxBlocked`: a second client, which renews the leases of the first. */
import { workerData } from 'node:worker_threads';
import { Client } from '../../client.ts';
import { type Clock, systemClock } from '../../clock.ts';
import { LeaseKeeper } from './keeper.ts';
import { wrapPort } from './messages.ts';
import type { WorkerData } from './start.ts';

const { port, originMs, fileOptions, fixedOptions } = workerData as WorkerData;
const clock: Clock = { ...systemClock, monotonicMs: () => Number(process.hrtime.bigint()) / 1e6 - originMs };
const client = createClient();
new LeaseKeeper(client.leaseParts, wrapPort(port));
port.on('close', () => void client.close());

function createClient(): Client {
  try {
    if (fileOptions !== undefined) return new Client({ ...fileOptions, clock });
  } catch {
    // The application may have deleted the cluster file, or dropped its privileges, after creating its client.
  }
  return new Client({ ...fixedOptions, clock });
}
