/**
 * Runs holder processes in real time against a real member, each through its own proxy, and repeatedly stops,
 * partitions, stalls and delays them. The seed determines the faults, but not the timing.
 */
import { setTimeout as pause } from 'node:timers/promises';
import { until } from '../../../../cluster/launcher/poll.ts';
import { Prng } from '../../../../src/base/prng.ts';
import { Client } from '../../../../src/client/client.ts';
import { TcpProxy } from '../../../../src/platform/tcp-proxy.ts';
import { startLeasehold } from '../../../real-clients/targets.ts';
import { checkHistory, type Verdict } from './checker.ts';
import { Child } from './child.ts';
import type { HolderOptions } from './holder-process.ts';
import { type Admission, type HolderEvent, type HolderRecord, monotonicMs } from './records.ts';
import type { StoreReport } from './store-process.ts';

export interface RealPlan {
  readonly seed: bigint;
  /** Each round injects one fault into one process. */
  readonly rounds: number;
  readonly naive: boolean;
  readonly onProgress?: (rounds: number) => void;
}

export interface RealReport extends Verdict {
  readonly rounds: number;
  readonly faults: Readonly<{ [kind: string]: number }>;
  readonly accepted: number;
  readonly turnedAway: number;
}

const ttlMs = 2_000;
const holderCount = 4;
const lockCount = 6;
const kinds = ['stop', 'stop', 'stop', 'stall', 'stallUp', 'stallDown', 'cut', 'slow', 'reset'] as const;

interface Holder {
  readonly name: string;
  readonly child: Child;
  readonly proxy: TcpProxy;
}

export async function runReal(plan: RealPlan): Promise<RealReport> {
  const cleanups: (() => Promise<unknown>)[] = [];
  try {
    return await run(plan, (end) => void cleanups.unshift(end));
  } finally {
    for (const end of cleanups) await end();
  }
}

/** `defer` registers a cleanup. Cleanups run in reverse order. */
async function run(
  { seed, rounds, naive, onProgress }: RealPlan,
  defer: (end: () => Promise<unknown>) => void,
): Promise<RealReport> {
  const records: HolderRecord[] = [];
  const faults: { [kind: string]: number } = {};
  const locks = Array.from({ length: lockCount }, (_, i) => `real/${i}`);
  const target = await startLeasehold({ members: 1 });
  defer(() => target.stop());
  const storeReports: StoreReport[] = [];
  let port = (_: number): void => {};
  const storePort = new Promise<number>((resolve) => {
    port = resolve;
  });
  const store = new Child('store-process.ts', [], (line) => {
    const report = JSON.parse(line) as StoreReport;
    storeReports.push(report);
    if (report.port !== undefined) port(report.port);
  });
  defer(() => store.end());
  const observer = new Client({ endpoints: target.endpoints });
  defer(() => observer.close());
  const admissions: Admission[] = [];
  const stop = new AbortController();
  const observed = observe(observer, admissions, stop.signal);
  const holders: Holder[] = [];
  const [host = '', memberPort = ''] = (target.endpoints[0] ?? '').split(':');
  for (let i = 0; i < holderCount; i++) {
    const name = `h${i}`;
    const proxy = new TcpProxy({ host, port: Number(memberPort) });
    const endpoints = [`127.0.0.1:${await proxy.listen()}`];
    const options: HolderOptions = { endpoints, locks, ttlMs, storePort: await storePort, naive };
    const child = new Child('holder-process.ts', [JSON.stringify(options)], (line) =>
      records.push({ holder: name, ...(JSON.parse(line) as HolderEvent) }),
    );
    holders.push({ name, child, proxy });
    defer(async () => {
      await child.end();
      await proxy.close();
    });
  }
  await until(() => new Set(records.filter(({ type }) => type === 'held').map(({ holder }) => holder)).size >= 2);
  let started = 0;
  // At most half of the holders have a fault at any time, so that another can always take over.
  const injectors = [holders.slice(0, 2), holders.slice(2)].map(async (group, i) => {
    const prng = new Prng(seed, `striker ${i}`);
    while (started < rounds) {
      started++;
      onProgress?.(started);
      const kind = prng.pick(kinds);
      faults[kind] = (faults[kind] ?? 0) + 1;
      await injectFault(prng.pick(group), kind, ttlMs * (0.4 + 1.6 * prng.unit()), prng.between(100, 500));
      await pause(prng.between(200, 700));
    }
  });
  await Promise.all(injectors);
  await pause(ttlMs);
  const codes = await Promise.all(holders.map(({ child }) => child.end()));
  await store.end();
  stop.abort();
  await observed;
  const verdict = checkHistory(records, admissions, ttlMs);
  const crashes = codes.filter((code) => code !== 0).map((code) => `a holder ended with ${code}`);
  const { accepted = 0, turnedAway = 0, tokens = {} } = storeReports.at(-1) ?? {};
  const violations = [...verdict.violations, ...crashes, ...checkTokenOrder(tokens)];
  return { ...verdict, violations, rounds: started, faults, accepted, turnedAway };
}

async function injectFault(
  { child, proxy }: Holder,
  kind: (typeof kinds)[number],
  forMs: number,
  slowMs: number,
): Promise<void> {
  if (kind === 'stop') child.signal('SIGSTOP');
  else if (kind === 'stall') proxy.stall();
  else if (kind === 'stallUp') proxy.stall('up');
  else if (kind === 'stallDown') proxy.stall('down');
  else if (kind === 'cut') proxy.cut();
  else if (kind === 'reset') proxy.reset();
  else for (const direction of ['up', 'down'] as const) proxy.delay(direction, slowMs);
  await pause(forMs);
  if (kind === 'stop') child.signal('SIGCONT');
  else proxy.heal();
}

/** Records the owner of each lock: the oldest key of its queue. */
async function observe(client: Client, admissions: Admission[], signal: AbortSignal): Promise<void> {
  const queues = new Map<string, Map<string, bigint>>();
  const owners = new Map<string, bigint>();
  for await (const event of client.watch({ prefix: 'real/' }, { from: 1n, signal })) {
    const atMs = monotonicMs();
    if (event.type !== 'put' && event.type !== 'delete') continue;
    const key = Buffer.from(event.key).toString();
    const lock = key.slice(0, key.lastIndexOf('/'));
    const queue = queues.get(lock) ?? new Map<string, bigint>();
    queues.set(lock, queue);
    if (event.type === 'put') queue.set(key, event.kv.createRevision);
    else queue.delete(key);
    const [oldest] = [...queue.values()].sort((a, b) => (a < b ? -1 : 1));
    if (oldest === undefined || oldest === owners.get(lock)) continue;
    owners.set(lock, oldest);
    admissions.push({ lock, token: `${oldest}`, atMs });
  }
}

function checkTokenOrder(tokens: Readonly<{ [lock: string]: readonly string[] }>): readonly string[] {
  const violations: string[] = [];
  for (const [lock, accepted] of Object.entries(tokens)) {
    for (const [i, token] of accepted.entries()) {
      if (i > 0 && BigInt(token) < BigInt(accepted[i - 1] ?? 0)) {
        violations.push(`F4: the store accepted ${token} of ${lock}`);
      }
    }
  }
  return violations;
}
