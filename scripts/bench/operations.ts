/** `npm run bench -- operations`: the duration of each feature for one caller, on leasehold and on etcd. */
import { once } from 'node:events';
import http from 'node:http';
import https from 'node:https';
import { text } from 'node:stream/consumers';
import { median } from '../../src/base/quantile.ts';
import { Client } from '../../src/client/client.ts';
import { type Cluster, findLeader, withFreshClusters } from './clusters.ts';
import { prepareTargets } from './etcd-program.ts';
import { type Benchmark, type Options, select } from './options.ts';
import { medianWithRange, progress, type Row, table } from './report.ts';

interface Subject {
  readonly cluster: Cluster;
  readonly client: Client;
  readonly leader: string;
}

const largeValue = new Uint8Array(64 * 1024).fill(1);

/** Each call gets a new name. */
const workloads: Readonly<Record<string, (subject: Subject, name: string) => Promise<unknown>>> = {
  '`put`': ({ client }, name) => client.put(name, 'value'),
  '`put` of 64 KiB': ({ client }, name) => client.put(name, largeValue),
  '`get`': ({ client }, name) => client.get(name),
  '`lock`': ({ client }, name) => client.lock(name, () => {}),
  '`tryLock`': ({ client }, name) => client.tryLock(name, () => {}),
  '`lock` of three names': ({ client }, name) => client.lock([`${name}a`, `${name}b`, `${name}c`], () => {}),
  '`once`': ({ client }, name) => client.once(name, { every: '1h' }, () => {}),
  'A term of an election': async ({ client }, name) => {
    for await (const _term of client.election(name).campaign('value')) break;
  },
  '`register` and `close`': async ({ client }, name) => await (await client.register(name, 'value')).close(),
  'A new watch and its event': async ({ client }, name) => {
    const { revision } = await client.put(name, 'value');
    for await (const _event of client.watch(name, { from: revision })) break;
  },
  'A put in JSON': putJson,
};

export const operations: Benchmark = {
  summary: 'the duration of each feature for one caller, with the same client on leasehold and etcd (needs Go)',
  defaults: { security: 'none', rounds: 3, millis: 500, only: '' },
  run: (options) => {
    const tls = options.security === 'tls';
    return withFreshClusters(prepareTargets('both').targets, { tls, usesClusterFile: tls }, async (clusters) => {
      await using clients = new AsyncDisposableStack();
      const subjects: Subject[] = [];
      for (const cluster of clusters) {
        const { endpoints, certificate, clusterFile } = cluster;
        const access =
          clusterFile === undefined ? { endpoints, ...(certificate && { tls: certificate.pem }) } : { clusterFile };
        const client = clients.use(new Client(access));
        subjects.push({ cluster, client, leader: await findLeader(cluster) });
      }
      return await compare(subjects, options);
    });
  },
};

async function compare(subjects: readonly Subject[], { only, rounds, millis }: Options): Promise<string> {
  const rows: Row[] = [];
  let serial = 0;
  for (const title of select(Object.keys(workloads), only)) {
    progress(title);
    const durationsMs = subjects.map((): number[] => []);
    // Round 0 is the warm-up.
    for (let round = 0; round <= rounds; round++) {
      for (const [index, subject] of subjects.entries()) {
        const durationMs = await medianMs(async () => await workloads[title]?.(subject, `n${serial++}`), millis);
        if (round > 0) durationsMs[index]?.push(durationMs);
      }
    }
    const [ours = [], etcd = []] = durationsMs;
    rows.push([title, median(ours), median(etcd), medianWithRange(ours.map((ms, round) => (etcd[round] ?? 0) / ms))]);
  }
  return table(['Duration, ms', 'leasehold', 'etcd', 'Speed ratio'], rows);
}

async function medianMs(call: () => Promise<unknown>, forMs: number): Promise<number> {
  const durationsMs: number[] = [];
  for (const endMs = performance.now() + forMs; performance.now() < endMs;) {
    const startMs = performance.now();
    await call();
    durationsMs.push(performance.now() - startMs);
  }
  return median(durationsMs);
}

async function putJson({ cluster: { certificate }, leader }: Subject, name: string): Promise<void> {
  const [scheme, { request }] = certificate === undefined ? ['http', http] : ['https', https];
  const call = request(`${scheme}://${leader}/v3/kv/put`, { method: 'POST', ...certificate?.pem });
  call.end(JSON.stringify({ key: btoa(name), value: btoa('value') }));
  const [response] = (await once(call, 'response')) as [http.IncomingMessage];
  const body = await text(response);
  if (response.statusCode !== 200) throw new Error(`the put failed: ${body}`);
}
