/** `npm run bench -- commands`: the duration of an operator's commands, on a nearly empty cluster and on a full one. */
import { execFile } from 'node:child_process';
import { dirname, join } from 'node:path';
import { promisify } from 'node:util';
import { defaultProgram } from '../../cluster/launcher/member-process.ts';
import { until } from '../../cluster/launcher/poll.ts';
import { median } from '../../src/base/quantile.ts';
import { Client } from '../../src/client/client.ts';
import { withFreshClusters } from './clusters.ts';
import { type Benchmark, type Options, select } from './options.ts';
import { progress, table } from './report.ts';

interface Subject {
  readonly client: Client;
  /** The folder with `client.json` and `member.json`. */
  readonly keys: string;
}

/** The numbers of locks and of partitions. There are a tenth as many jobs, and as many holders of one semaphore. */
const sizes = [10, 10_000];
const semaphore = { limit: 1_024, slot: true };
const concurrentCallsMax = 100;
const settleTimeoutMs = 120_000;

const workloads: Readonly<Record<string, (subject: Subject) => Promise<unknown>>> = {
  '`leasectl put`': leasectl('put', 'key', 'value'),
  '`leasectl locks`': leasectl('locks'),
  '`leasectl why`': leasectl('why', 'order/0'),
  '`leasectl jobs`': leasectl('jobs'),
  '`leasectl job show`': leasectl('job', 'show', 'job/0'),
  '`leasectl job run`': leasectl('job', 'run', 'job/0', '--force'),
  '`leasectl partitions`': leasectl('partitions'),
  // One slow sync makes it exit with 1.
  '`leasectl doctor`': (subject) => leasectl('doctor')(subject).catch(() => {}),
  '`leasectl del --prefix`, beside the locks': leasectl('del', '--prefix', 'order/'),
  '`leasectl team list`': ({ keys }) => run('leasectl', `--cluster-file=${keys}/member.json`, 'team', 'list'),
  '`job.run`': ({ client }) => client.job('job/0').run({ force: true }),
  '`job.pause` and `resume`': async ({ client }) => {
    await client.job('job/0').pause({ for: '1h' });
    await client.job('job/0').resume();
  },
  '`listPartitions`': ({ client }) => client.listPartitions(),
  '`delete` of a prefix, beside the locks': ({ client }) => client.delete({ prefix: 'order/' }),
  '`semaphore` with a slot': ({ client }) => client.semaphore('workers', semaphore, () => {}),
};

export const commands: Benchmark = {
  summary: "an operator's commands and library calls beside 10 and 10,000 locks and partitions, with a cluster file",
  defaults: { rounds: 5, only: '' },
  async run(options) {
    const titles = select(Object.keys(workloads), options.only);
    const columns: number[][] = [];
    for (const size of sizes) columns.push(await measure(size, titles, options));
    const header = ['Duration, ms', ...sizes.map((size) => `${size.toLocaleString('en')} locks`)];
    return table(
      header,
      titles.map((title, row) => [title, ...columns.map((column) => column[row] ?? '')]),
    );
  },
};

function measure(size: number, titles: readonly string[], { rounds }: Options): Promise<number[]> {
  return withFreshClusters(['leasehold'], { usesClusterFile: true }, async ([cluster]) => {
    const clusterFile = cluster?.clusterFile as string;
    await using service = new Client({ clusterFile, timeout: '1m' });
    await using client = new Client({ clusterFile });
    progress(`taking ${size} locks`);
    await fill(service, size);
    const mediansMs: number[] = [];
    for (const title of titles) {
      progress(title);
      const durationsMs: number[] = [];
      // Round 0 is the warm-up.
      for (let round = 0; round <= rounds; round++) {
        const startMs = performance.now();
        await workloads[title]?.({ client, keys: dirname(clusterFile) });
        if (round > 0) durationsMs.push(performance.now() - startMs);
      }
      mediansMs.push(median(durationsMs));
    }
    return mediansMs;
  });
}

/** Everything is held until the client closes. */
async function fill(service: Client, size: number): Promise<void> {
  const times = async (count: number, call: (index: number) => Promise<unknown>): Promise<void> => {
    let next = 0;
    const work = async (): Promise<void> => {
      while (next < count) await call(next++);
    };
    await Promise.all(Array.from({ length: concurrentCallsMax }, work));
  };
  await times(size, (index) => service.lock(`order/${index}`));
  await times(size / 10, () => service.semaphore('workers', semaphore));
  await times(size / 10, (index) => service.schedule(`job/${index}`, { cron: '@yearly' }, () => {}));
  let owned = 0;
  await service.partitions('tenants', { count: size }, ({ signal }) => {
    owned++;
    return new Promise((resolve) => signal.addEventListener('abort', resolve));
  });
  await until(() => owned >= size, 'all partitions', settleTimeoutMs);
}

function leasectl(...args: readonly string[]): (subject: Subject) => Promise<unknown> {
  return ({ keys }) => run('leasectl', `--cluster-file=${keys}/client.json`, ...args);
}

function run(program: string, ...args: readonly string[]): Promise<unknown> {
  const path = join(dirname(defaultProgram), `${program}.js`);
  return promisify(execFile)(process.execPath, [path, ...args], { maxBuffer: Number.POSITIVE_INFINITY });
}
