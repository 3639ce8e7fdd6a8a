/**
 * Measures the expiry delay when many leases, each with a key, are due together. The delay counts from one TTL after the last renewal's
 * response. A lease is early if it expires within one TTL of the request.
 */
import { setTimeout as pause } from 'node:timers/promises';
import type { ProcessCluster } from '../../cluster/launcher/cluster.ts';
import { median, quantile } from '../../src/base/quantile.ts';
import { withLeasehold } from './clusters.ts';
import { StreamCall } from './load/calls.ts';
import { Connection } from './load/connection.ts';
import { forEachDeletedKey, grantedId, paths, requests } from './load/messages.ts';
import { callAll } from './load/prepare.ts';
import { renewAll } from './mass-renewals.ts';
import type { Benchmark } from './options.ts';
import { progress, table } from './report.ts';

const connectionsPerMember = 4;
const keyPrefix = 'bench/mass/';
const value = Buffer.from('x');
/** Id of lease number 0; the others follow. */
const firstId = 0x0b3c_0000_0001;

export const massExpiry: Benchmark = {
  summary: 'expiry delay when many leases, each with a key, expire together',
  defaults: { leases: 100_000, ttl: 20 },
  async run({ leases, ttl }) {
    const lags = await withLeasehold(3, (cluster) => expireTogether(cluster, leases, ttl));
    return table(
      ['Leases', 'Median delay, ms', 'Longest delay, ms', 'Expired early'],
      [[leases, lags.lateMsMedian, lags.lateMsMax, lags.early]],
    );
  },
};

export async function expireTogether(cluster: ProcessCluster, leases: number, ttlSeconds: number): Promise<Lags> {
  const connections = Array.from(
    { length: connectionsPerMember * cluster.endpoints.length },
    (_, n) => new Connection(cluster.endpoints[n % cluster.endpoints.length] as string),
  );
  const sentMs = new Float64Array(leases);
  const receivedMs = new Float64Array(leases);
  const deletedMs = new Float64Array(leases);
  try {
    await Promise.all(connections.map(({ ready }) => ready));
    const grant = (n: number): Buffer => requests.grantWithId(ttlSeconds, firstId + n);
    await callAll(connections, paths.grant, grant, leases, (...response) => grantedId(...response) !== undefined);
    const key = (n: number): Buffer => Buffer.from(`${keyPrefix}${n}`, 'latin1');
    await callAll(connections, paths.put, (n) => requests.putWithLeaseId(key(n), value, firstId + n), leases);
    progress(`granted ${leases} leases with a key each`);

    let left = leases;
    await watchDeletes(connections[0] as Connection, (n, ms) => {
      if (deletedMs[n] !== 0) throw new Error(`the key of lease ${n} was deleted twice`);
      deletedMs[n] = ms;
      left--;
    });
    const renewSeconds = await renewAll(connections, firstId, sentMs, receivedMs);
    if (left !== leases) throw new Error('leases ended before they were renewed: use a longer --ttl');
    progress(`renewed all in ${renewSeconds.toFixed(1)} s; waiting for ${ttlSeconds} s`);

    const deadlineMs = performance.now() + ttlSeconds * 1_000 + 300_000;
    while (left > 0 && performance.now() < deadlineMs) {
      await pause(100);
      progress(`${left} leases left`, left === 0);
    }
    if (left > 0) throw new Error(`${left} leases did not expire`);
    return lags(sentMs, receivedMs, deletedMs, ttlSeconds * 1_000);
  } finally {
    for (const connection of connections) connection.close();
  }
}

/** Watches the prefix; resolves when the watcher is created. */
function watchDeletes(connection: Connection, onDelete: (n: number, ms: number) => void): Promise<void> {
  return new Promise((resolve, reject) => {
    const onMessage = (bytes: Buffer, from: number, to: number, nowMs: number): void => {
      const isCreated = forEachDeletedKey(bytes, from, to, (key) =>
        onDelete(Number(key.slice(keyPrefix.length)), nowMs),
      );
      if (isCreated) resolve();
    };
    const stream = new StreamCall(connection, onMessage, (text) => reject(new Error(`the watch ended: ${text}`)));
    connection.open(paths.watch, stream);
    connection.send(stream, requests.watch(Buffer.from(keyPrefix), Buffer.from(keyPrefix.replace(/\/$/, '0'))));
    connection.flush();
  });
}

interface Lags {
  readonly early: number;
  readonly lateMsMedian: number;
  readonly lateMsMax: number;
}

/** Computes how long after its deadline each lease expired. */
function lags(sent: Float64Array, received: Float64Array, deleted: Float64Array, ttlMs: number): Lags {
  const late: number[] = [];
  let early = 0;
  for (let n = 0; n < deleted.length; n++) {
    const deletedMs = deleted[n] as number;
    if (deletedMs < (sent[n] as number) + ttlMs) early++;
    late.push(deletedMs - (received[n] as number) - ttlMs);
  }
  return { early, lateMsMedian: median(late), lateMsMax: quantile(late, 1) };
}
