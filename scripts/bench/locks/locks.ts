/** `npm run bench -- locks`: locks per second from one Node.js process, beside the libraries that its users know. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { median } from '../../../src/base/quantile.ts';
import { TcpProxy } from '../../../src/platform/tcp-proxy.ts';
import { cachedBuild, runCommand } from '../../compat/build-cache.ts';
import { withFreshClusters } from '../clusters.ts';
import { prepareTargets } from '../etcd-program.ts';
import { type Benchmark, type Options, select } from '../options.ts';
import { medianWithRange, progress, type Row, table } from '../report.ts';
import { withClusters } from '../with-clusters.ts';
import { type Servers, startPostgres, startRedis } from './servers.ts';

const workloads = {
  '1 caller': { clients: 1, callers: 1, names: 1 },
  '100 callers, a name each': { clients: 1, callers: 100, names: 100 },
  '10 callers, one name': { clients: 1, callers: 10, names: 1 },
  '10 clients, one name': { clients: 10, callers: 10, names: 1 },
} as const;

const systems = ['leasehold', 'etcd3', 'Redlock', 'PostgreSQL'] as const;
type System = (typeof systems)[number];

const peerPackages = ['ioredis@6.2.0', 'redlock@5.0.0-beta.2', 'pg@8.23.1'];
const loadProgram = fileURLToPath(new URL('load-process.mjs', import.meta.url));

export const locks: Benchmark = {
  summary: 'locks per second from Node.js, beside etcd3, Redlock and PostgreSQL (needs Go, Redis and PostgreSQL)',
  defaults: { delay: 0, rounds: 3, millis: 3_000, only: '' },
  async run(options) {
    const { targets } = prepareTargets('both');
    const packages = await installPeerPackages();
    return await withClusters([startRedis, startPostgres], (...others) =>
      withFreshClusters(targets, { delayMs: options.delay }, (clusters) => {
        // In the order of `systems`.
        const starts = [...clusters, ...others].map((each) => () => behindDelay(each.endpoints, options.delay));
        return withClusters(starts, (...servers) => compare(servers, packages, options));
      }),
    );
  },
};

function installPeerPackages(): Promise<string> {
  return cachedBuild('lock-peers', peerPackages, async (folder) => {
    progress(`installing ${peerPackages.join(', ')}`);
    writeFileSync(join(folder, 'package.json'), '{}');
    await runCommand('npm', ['install', '--ignore-scripts', ...peerPackages], { cwd: folder });
  });
}

/** Gives clients the same delay as the members have between them. */
async function behindDelay(endpoints: readonly string[], delayMs: number): Promise<Servers> {
  if (delayMs === 0) return { endpoints, stop: async () => {} };
  const proxies = endpoints.map(
    (endpoint) => new TcpProxy({ host: '127.0.0.1', port: Number(endpoint.split(':')[1]) }),
  );
  for (const proxy of proxies) {
    proxy.delay('up', delayMs);
    proxy.delay('down', delayMs);
    await proxy.listen();
  }
  const stop = async (): Promise<void> => void (await Promise.all(proxies.map((proxy) => proxy.close())));
  return { endpoints: proxies.map(({ port }) => `127.0.0.1:${port}`), stop };
}

async function compare(
  servers: readonly Servers[],
  packages: string,
  { only, rounds, millis }: Options,
): Promise<string> {
  const rows: Row[] = [];
  for (const name of select(Object.keys(workloads) as (keyof typeof workloads)[], only)) {
    const rates: Record<System, number[]> = { leasehold: [], etcd3: [], Redlock: [], PostgreSQL: [] };
    for (let round = 1; round <= rounds; round++) {
      progress(`${name}: round ${round} of ${rounds}`);
      for (const [index, system] of systems.entries()) {
        const prefix = `${rows.length}-${round}`;
        const load = { ...workloads[name], system, endpoints: servers[index]?.endpoints, packages, prefix, millis };
        rates[system].push(Number(await runCommand(process.execPath, [loadProgram, JSON.stringify(load)])));
      }
    }
    const ratios = rates.leasehold.map((rate, i) => rate / Math.max(rates.etcd3[i] ?? 0, rates.Redlock[i] ?? 0));
    rows.push([name, ...systems.map((system) => Math.round(median(rates[system]))), medianWithRange(ratios)]);
  }
  return table(['Locks/s', ...systems, 'Ratio'], rows);
}
