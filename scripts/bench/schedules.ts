/** `npm run bench -- schedules`: opens many schedules that are due in the same second, beside BullMQ. */
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { Client } from '../../src/client/client.ts';
import { withLeasehold } from './clusters.ts';
import { type Benchmark, select } from './options.ts';
import { installPackages } from './peer-packages.ts';
import { startRedis } from './peer-servers.ts';
import { medianWithRange, progress, type Row, table } from './report.ts';
import { withClusters } from './with-clusters.ts';

interface Workload {
  readonly count: number;
  readonly instances: number;
}

interface Result {
  readonly openingMs: number;
  readonly firstMs: number;
  readonly lastMs: number;
  /** Only for leasehold. */
  readonly callsPerRun?: number;
}

/** Opens one schedule on one instance. */
type Open = (name: string, cron: string) => Promise<unknown>;

/** What this uses of BullMQ. */
interface BullMq {
  readonly Queue: new (
    name: string,
    options: object,
  ) => { upsertJobScheduler(name: string, repeat: object): Promise<unknown>; close(): Promise<void> };
  readonly Worker: new (name: string, job: () => Promise<void>, options: object) => { close(): Promise<void> };
}

const workloads: Readonly<Record<string, Workload>> = {
  '1,000 on 3 instances': { count: 1_000, instances: 3 },
  '10,000 on 3 instances': { count: 10_000, instances: 3 },
  '1,000 on 20 instances': { count: 1_000, instances: 20 },
};
const peerPackages = ['bullmq@6.9.14', 'ioredis@6.2.0'];

export const schedules: Benchmark = {
  summary: 'schedules that are due in the same second, beside BullMQ (needs Redis)',
  defaults: { rounds: 3, only: '' },
  async run({ rounds, only }) {
    const folder = await installPackages('schedule-peers', peerPackages);
    const bullMq: BullMq = createRequire(join(folder, 'package.json'))('bullmq');
    const rows: Row[] = [];
    for (const name of select(Object.keys(workloads), only)) {
      const [workload, ours, theirs] = [workloads[name] as Workload, [] as Result[], [] as Result[]];
      for (let round = 1; round <= rounds; round++) {
        progress(`${name}: round ${round} of ${rounds}`);
        ours.push(await withLeasehold(3, ({ endpoints }) => measureLeasehold(endpoints, workload)));
        theirs.push(await withClusters([() => startRedis(1)], (redis) => measureBullMq(bullMq, redis, workload)));
      }
      rows.push([name, 'leasehold', ...toCells(ours)], ['', 'BullMQ', ...toCells(theirs)]);
    }
    return table(['Schedules', 'System', 'Opening, s', 'First run, s late', 'Last run, s late', 'Calls per run'], rows);
  },
};

function toCells(results: readonly Result[]): Row {
  const seconds = (field: keyof Result): string => medianWithRange(results.map((each) => (each[field] ?? 0) / 1_000));
  const calls = results.flatMap(({ callsPerRun }) => callsPerRun ?? []);
  return [seconds('openingMs'), seconds('firstMs'), seconds('lastMs'), calls.length > 0 ? medianWithRange(calls) : ''];
}

async function measureLeasehold(endpoints: readonly string[], workload: Workload): Promise<Result> {
  await using stack = new AsyncDisposableStack();
  const startsMs: number[] = [];
  const instances = Array.from({ length: workload.instances }, (): Open => {
    const client = stack.use(new Client({ endpoints }));
    return (name, cron) => client.schedule(name, { cron }, () => startsMs.push(Date.now()));
  });
  let callsBefore = 0;
  const result = await measure(instances, startsMs, workload, async () => {
    callsBefore = await countCalls(endpoints);
  });
  return { ...result, callsPerRun: ((await countCalls(endpoints)) - callsBefore) / workload.count };
}

async function measureBullMq(
  { Queue, Worker }: BullMq,
  { endpoints: [endpoint = ''] }: { readonly endpoints: readonly string[] },
  workload: Workload,
): Promise<Result> {
  await using stack = new AsyncDisposableStack();
  const connection = { host: '127.0.0.1', port: Number(endpoint.split(':')[1]) };
  const startsMs: number[] = [];
  const instances = Array.from({ length: workload.instances }, (): Open => {
    const queue = stack.adopt(new Queue('jobs', { connection }), (each) => each.close());
    const worker = new Worker('jobs', async () => void startsMs.push(Date.now()), { connection, concurrency: 100 });
    stack.defer(() => worker.close());
    return (name, pattern) => queue.upsertJobScheduler(name, { pattern, tz: 'UTC' });
  });
  return await measure(instances, startsMs, workload);
}

/** Each job adds the time of its start to `startsMs`. `beforeDue` is called once the instances are idle. */
async function measure(
  instances: readonly Open[],
  startsMs: readonly number[],
  { count }: Workload,
  beforeDue?: () => Promise<void>,
): Promise<Result> {
  const openingMsMax = 5_000 + count * instances.length;
  const due = new Date(Math.ceil((Date.now() + openingMsMax) / 1_000) * 1_000 + 1_000);
  const cron = `${due.getUTCSeconds()} ${due.getUTCMinutes()} ${due.getUTCHours()} * * *`;
  const startMs = performance.now();
  await Promise.all(instances.flatMap((open) => Array.from({ length: count }, (_, n) => open(`tenant/${n}`, cron))));
  const openingMs = performance.now() - startMs;
  if (openingMs > openingMsMax) throw new Error(`the schedules were due before they had opened, in ${openingMs} ms`);
  await sleep(due.getTime() - Date.now() - 1_000);
  await beforeDue?.();
  while (startsMs.length < count) await sleep(50);
  // The last results, and any repeated run, come within this time.
  await sleep(2_000);
  if (startsMs.length !== count) throw new Error(`${count} schedules ran ${startsMs.length} times`);
  const lateMs = (index: number): number => (startsMs.at(index) as number) - due.getTime();
  return { openingMs, firstMs: lateMs(0), lastMs: lateMs(-1) };
}

/** The calls that the members have handled, also within batches. */
async function countCalls(endpoints: readonly string[]): Promise<number> {
  const pages = await Promise.all(endpoints.map(async (each) => (await fetch(`http://${each}/metrics`)).text()));
  const counts = pages.join('').matchAll(/^grpc_server_started_total\{.*"etcdserverpb\..*\} (\d+)$/gm);
  return counts.reduce((sum, [, count]) => sum + Number(count), 0);
}
