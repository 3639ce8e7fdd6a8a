/** `npm run bench -- locks`: the duration and rate of locks in Node.js, beside the libraries that its users know. */
import { fileURLToPath } from 'node:url';
import { median } from '../../../src/base/quantile.ts';
import { TcpProxy } from '../../../src/platform/tcp-proxy.ts';
import { runCommand } from '../../compat/build-cache.ts';
import { withFreshClusters } from '../clusters.ts';
import { prepareTargets } from '../etcd-program.ts';
import { type Benchmark, select } from '../options.ts';
import { installPackages } from '../peer-packages.ts';
import { type Servers, startPostgres, startRedis } from '../peer-servers.ts';
import { medianWithRange, progress, type Row, table } from '../report.ts';
import { withClusters } from '../with-clusters.ts';

interface Workload {
  readonly clients: number;
  readonly callers: number;
  /** Otherwise each lock has a new name. */
  readonly isOneName?: boolean;
  /** The pause after each lock. With one, the figure is a lock's duration instead of the rate. */
  readonly pauseMs?: number;
  /** Each round starts new servers. Otherwise they have served the earlier rows. */
  readonly isCold?: boolean;
  /** It compares `httpSystems` instead of `systems`. */
  readonly isHttp?: boolean;
}

const workloads: Readonly<Record<string, Workload>> = {
  '20 locks a second, new servers': { clients: 1, callers: 1, pauseMs: 50, isCold: true },
  '1 caller': { clients: 1, callers: 1 },
  '100 callers': { clients: 1, callers: 100 },
  '10 callers, one name': { clients: 1, callers: 10, isOneName: true },
  '10 clients, one name': { clients: 10, callers: 10, isOneName: true },
  '20 locks a second, warm servers': { clients: 1, callers: 1, pauseMs: 50 },
  'HTTP, 1 caller': { clients: 1, callers: 1, isHttp: true },
  'HTTP, 100 callers': { clients: 1, callers: 100, isHttp: true },
};

const systems = ['leasehold', 'etcd3', 'Redlock', 'PostgreSQL'] as const;
const httpSystems = ['leasehold HTTP', 'etcd gateway'] as const;

interface Result {
  /** Locks per second. */
  readonly rate: number;
  readonly medianMs: number;
}

/** The results of one round, in the order of its systems. */
type Round = readonly Result[];

const peerPackages = ['ioredis@6.2.0', 'redlock@5.0.0-beta.2', 'pg@8.23.1'];
const loadProgram = fileURLToPath(new URL('load-process.mjs', import.meta.url));

export const locks: Benchmark = {
  summary: 'locks from Node.js and over HTTP, beside etcd, Redlock and PostgreSQL (needs Go, Redis and PostgreSQL)',
  defaults: { delay: 0, rounds: 3, millis: 3_000, only: '' },
  async run(options) {
    prepareTargets('both');
    const selected = select(Object.keys(workloads), options.only);
    const needsPeers = selected.some((name) => workloads[name]?.isHttp !== true);
    const packages = needsPeers ? await installPackages('lock-peers', peerPackages) : undefined;
    const rounds = selected.flatMap((name) => Array.from({ length: options.rounds }, (_, index) => ({ name, index })));
    const results = new Map(selected.map((name): [string, Round[]] => [name, []]));
    const run = async (servers: readonly Servers[], { name, index }: (typeof rounds)[number]): Promise<void> => {
      progress(`${name}: round ${index + 1} of ${options.rounds}`);
      const load = { ...workloads[name], packages, prefix: `${selected.indexOf(name)}-${index}` };
      results
        .get(name)
        ?.push(await measure(load.isHttp ? httpSystems : systems, servers, { ...load, millis: options.millis }));
    };
    const { cold = [], warm } = Object.groupBy(rounds, ({ name }) => (workloads[name]?.isCold ? 'cold' : 'warm'));
    for (const round of cold) await withServers(options.delay, needsPeers, (servers) => run(servers, round));
    if (warm !== undefined) {
      await withServers(options.delay, needsPeers, async (servers) => {
        for (const round of warm) await run(servers, round);
      });
    }
    return report(results);
  },
};

/** `work` receives the servers in the order of `systems`; without `needsPeers`, only the first two. */
function withServers(
  delayMs: number,
  needsPeers: boolean,
  work: (servers: readonly Servers[]) => Promise<void>,
): Promise<void> {
  return withClusters(needsPeers ? [startRedis, startPostgres] : [], (...others) =>
    withFreshClusters(['leasehold', 'etcd'], { delayMs }, (clusters) => {
      const starts = [...clusters, ...others].map((each) => () => behindDelay(each.endpoints, delayMs));
      return withClusters(starts, (...servers) => work(servers));
    }),
  );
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

/** `load` is the argument of load-process.mjs, without the system. */
async function measure(names: readonly string[], servers: readonly Servers[], load: object): Promise<Round> {
  const round: Result[] = [];
  for (const [index, system] of names.entries()) {
    const argument = JSON.stringify({ ...load, system, endpoints: servers[index]?.endpoints });
    round.push(JSON.parse(await runCommand(process.execPath, [loadProgram, argument])) as Result);
  }
  return round;
}

function report(results: ReadonlyMap<string, readonly Round[]>): string {
  const durations: Row[] = [];
  const rates: Row[] = [];
  const httpRates: Row[] = [];
  for (const [name, rounds] of results) {
    const isPaced = workloads[name]?.pauseMs !== undefined;
    const isHttp = workloads[name]?.isHttp === true;
    const figures = rounds.map((round) => round.map(({ rate, medianMs }) => (isPaced ? medianMs : rate)));
    const ratios = figures.map((round) => {
      const [ours = 0, etcd = 0, redlock = 0] = round.map((figure) => (isPaced ? 1 / figure : figure));
      return ours / Math.max(etcd, redlock);
    });
    const medians = (isHttp ? httpSystems : systems).map((_, index) =>
      median(figures.map((round) => round[index] ?? 0)),
    );
    (isPaced ? durations : isHttp ? httpRates : rates).push([
      name,
      ...(isPaced ? medians : medians.map(Math.round)),
      medianWithRange(ratios),
    ]);
  }
  return [
    ...(durations.length > 0 ? [table(['Lock and release, ms', ...systems, 'Ratio'], durations)] : []),
    ...(rates.length > 0 ? [table(['Locks/s', ...systems, 'Ratio'], rates)] : []),
    ...(httpRates.length > 0 ? [table(['Locks/s', ...httpSystems, 'Ratio'], httpRates)] : []),
  ].join('\n');
}
