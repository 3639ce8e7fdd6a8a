/** `npm run bench -- schedules`: counts the calls of 1,000 schedules while they are idle, and when all are due. */
import { setTimeout as sleep } from 'node:timers/promises';
import { Client, type JobContext } from '../../src/client/client.ts';
import { withLeasehold } from './clusters.ts';
import type { Benchmark } from './options.ts';
import { progress, type Row, table } from './report.ts';

const [scheduleCount, instanceCount] = [1_000, 3];
/** The time for opening the schedules, which must not overlap the other phases. */
const openingMsMax = 15_000;

export const schedules: Benchmark = {
  summary: 'calls of 1,000 schedules on three instances: to open them, while idle, and when all are due at once',
  defaults: { millis: 60_000 },
  run: ({ millis }) => withLeasehold(3, ({ endpoints }) => measure(endpoints, millis)),
};

async function measure(endpoints: readonly string[], idleMs: number): Promise<string> {
  await using stack = new AsyncDisposableStack();
  const clients = Array.from({ length: instanceCount }, () => stack.use(new Client({ endpoints, timeout: '1m' })));
  const rows: Row[] = [];
  const phase = async (label: string, work: () => Promise<unknown>): Promise<void> => {
    progress(label);
    const [before, startMs] = [await countCalls(endpoints), performance.now()];
    await work();
    const seconds = (performance.now() - startMs) / 1_000;
    rows.push([label, seconds, (await countCalls(endpoints)) - before]);
  };
  const due = new Date(Date.now() + openingMsMax + idleMs);
  due.setUTCMilliseconds(0);
  const cron = `${due.getUTCSeconds()} ${due.getUTCMinutes()} ${due.getUTCHours()} * * *`;
  const runs: JobContext[] = [];
  const open = (client: Client): Promise<unknown>[] =>
    Array.from({ length: scheduleCount }, (_, index) =>
      client.schedule(`job-${index}`, { cron }, (job) => runs.push(job)),
    );
  await phase('Opening', () => Promise.all(clients.flatMap(open)).then(() => settle(endpoints)));
  await phase('Idle', () => sleep(due.getTime() - Date.now() - 500));
  await phase('All due at once', async () => {
    while (runs.length < scheduleCount) await sleep(20);
    await settle(endpoints);
  });
  if (runs.length !== scheduleCount) throw new Error(`${scheduleCount} schedules ran ${runs.length} times`);
  return table(['1,000 daily schedules on 3 instances', 'Seconds', 'Calls'], rows);
}

/** Resolves when the calls have stopped. */
async function settle(endpoints: readonly string[]): Promise<void> {
  for (let before = -1, calls = 0; calls !== before; [before, calls] = [calls, await countCalls(endpoints)]) {
    await sleep(500);
  }
}

/** The calls that the members have handled, also within batches. */
async function countCalls(endpoints: readonly string[]): Promise<number> {
  const pages = await Promise.all(endpoints.map(async (each) => (await fetch(`http://${each}/metrics`)).text()));
  const counts = pages.join('').matchAll(/^grpc_server_started_total\{.*"etcdserverpb\..*\} (\d+)$/gm);
  return counts.reduce((sum, [, count]) => sum + Number(count), 0);
}
