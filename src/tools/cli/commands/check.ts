/**
 * `leasectl check perf` tests write throughput, and `check datascale` measures the memory that keys use. The loads and
 * pass criteria are the same as in etcdctl.
 */

import { randomBytes } from 'node:crypto';
import { shell } from '../../../base/shell.ts';
import { type Load, type LoadReport, runLoad } from '../bench/load.ts';
import type { Command, Context } from '../context.ts';
import { fetchPage } from '../doctor/fetch-page.ts';
import { badFeature, badInput, Exit, exitCodes, generalError } from '../exit.ts';
import { type Flag, switchFlag, valueFlag } from '../flags.ts';
import { loadTlsOptions } from '../tls.ts';

const loads = {
  s: { perSecond: 150, concurrency: 50, keyCount: 10_000 },
  m: { perSecond: 1_000, concurrency: 200, keyCount: 100_000 },
  l: { perSecond: 8_000, concurrency: 500, keyCount: 1_000_000 },
  xl: { perSecond: 15_000, concurrency: 1_000, keyCount: 3_000_000 },
} as const;
const longNames: Readonly<Record<string, keyof typeof loads>> = { small: 's', medium: 'm', large: 'l', xLarge: 'xl' };

const loadFlag = (summary: string): Flag => ({ ...valueFlag('load', 's', summary), choices: Object.keys(loads) });
const cleanupFlags: readonly Flag[] = [
  switchFlag('auto-compact', 'Compact the history afterwards'),
  switchFlag('auto-defrag', 'Defragment the endpoints afterwards'),
];

function parseLoad({ values }: Context): (typeof loads)[keyof typeof loads] {
  const name = values.text('load');
  const found = Object.entries(loads).find(([short]) => short === (longNames[name] ?? name));
  if (found === undefined) throw badFeature(`unknown load option ${name}`);
  return found[1];
}

const perf: Command = {
  name: 'check perf',
  summary: 'Check that the cluster sustains a write load',
  about:
    'Passes if throughput reaches 90 % of the target, no put takes over 0.5 s, and latency varies little. Deletes its keys.',
  examples: ['check perf --load=m --auto-compact'],
  flags: [
    loadFlag('s, m, l, xl: 150, 1,000, 8,000, 15,000 puts a second'),
    valueFlag('prefix', '/etcdctl-check-perf/', 'Prefix of the test keys'),
    valueFlag('duration', '60s', 'Duration of the test', 'duration'),
    ...cleanupFlags,
  ],
  handlesInterrupt: true,
  async run(context) {
    const { perSecond, concurrency } = parseLoad(context);
    const load = {
      keyBytes: 256,
      valueBytes: 1_024,
      perSecond,
      concurrency,
      durationMs: context.values.ms('duration'),
    };
    const report = await measurePuts(context, load);
    const lines: string[] = [];
    let passed = report.errors.size === 0;
    const check = (isGood: boolean, passText: string, failText: string): void => {
      passed &&= isGood;
      lines.push(isGood ? `PASS: ${passText}\n` : `${failText}\n`);
    };
    // etcdctl also adds 1 to the rate that it prints.
    const rate = `${Math.floor(report.perSecond) + 1} writes/s`;
    // The latencies are in ascending order.
    const [slowestS, stddevS] = [report.latenciesS.at(-1) ?? 0, standardDeviation(report.latenciesS)];
    const [slowest, stddev] = [slowestS.toFixed(6), stddevS.toFixed(6)];
    check(report.perSecond / perSecond > 0.9, `Throughput is ${rate}`, `FAIL: Throughput too low: ${rate}`);
    check(slowestS <= 0.5, `Slowest request took ${slowest}s`, `Slowest request took too long: ${slowest}s`);
    check(stddevS <= 0.1, `Stddev is ${stddev}s`, `Stddev too high: ${stddev}s`);
    context.sink.out([...errorLines(report), ...lines, passed ? 'PASS\n' : 'FAIL\n'].join(''));
    if (!passed) throw generalError();
  },
};

const datascale: Command = {
  name: 'check datascale',
  summary: 'Write many keys and report their memory use',
  about: 'Measures the first endpoint. Deletes its keys.',
  flags: [
    loadFlag('s, m, l, xl: 10,000, 100,000, 1,000,000, 3,000,000 keys of 1 KiB'),
    valueFlag('prefix', '/etcdctl-check-datascale/', 'Prefix of the test keys'),
    ...cleanupFlags,
  ],
  handlesInterrupt: true,
  async run(context) {
    const { keyCount, concurrency } = parseLoad(context);
    const [endpoint = ''] = await context.endpoints();
    const bytesBefore = await fetchResidentBytes(context, endpoint);
    context.sink.out(
      `Start data scale check for work load [${keyCount} key-value pairs, 1024 bytes per key-value, ${concurrency} concurrent clients].\n`,
    );
    let bytesAfter = bytesBefore;
    const load = { keyBytes: 512, valueBytes: 512, concurrency, callsMax: keyCount };
    const report = await measurePuts(context, load, async () => {
      bytesAfter = await fetchResidentBytes(context, endpoint);
    });
    context.sink.out(errorLines(report).join(''));
    if (report.errors.size > 0) throw generalError();
    const megabytes = ((bytesAfter - bytesBefore) / 1024 ** 2).toFixed(2);
    context.sink.out(`PASS: Approximate system memory used : ${megabytes} MB.\n`);
  },
};

interface Sizes {
  /** Length of a key after the prefix. */
  readonly keyBytes: number;
  readonly valueBytes: number;
}

/**
 * Puts keys, then deletes them; compacts and defragments if requested. Throws an `Exit` if the prefix already has keys,
 * or when interrupted.
 */
async function measurePuts(
  context: Context,
  { keyBytes, valueBytes, ...load }: Omit<Load, 'call' | 'signal'> & Sizes,
  beforeDelete: () => Promise<void> = async () => {},
): Promise<LoadReport> {
  const { values, interrupted: signal, sink } = context;
  const client = await context.client();
  const prefix = values.text('prefix');
  if ((await client.count({ prefix })) > 0) {
    throw badInput(`prefix "${prefix}" has keys. Delete with "${shell`leasectl del --prefix ${prefix}`}" first`);
  }
  const value = Buffer.alloc(valueBytes);
  const call = (): Promise<unknown> =>
    client.put(Buffer.concat([Buffer.from(prefix), randomBytes(keyBytes)]), value, { signal });
  let lastPercent = -1;
  const report = await runLoad({ ...load, call, signal }, (fraction) => {
    const percent = Math.floor(fraction * 100);
    if (percent === lastPercent || !context.isStderrTerminal) return;
    lastPercent = percent;
    sink.err(`\r${percent} %${percent === 100 ? '\n' : ''}`);
  });
  // The keys are deleted even if `beforeDelete` fails.
  const [measurement] = await Promise.allSettled([beforeDelete()]);
  const { revision } = await client.delete({ prefix }, { timeout: '30s' });
  if (measurement.status === 'rejected') throw measurement.reason;
  if (signal.aborted) throw new Exit(exitCodes.interrupted, '');
  if (values.isOn('auto-compact')) {
    sink.out(`Compacting with revision ${revision}\n`);
    await client.compact(revision, { physical: true, timeout: '30s' });
    sink.out(`Compacted with revision ${revision}\n`);
  }
  if (values.isOn('auto-defrag')) await defragment(context);
  return report;
}

async function defragment(context: Context): Promise<void> {
  for (const endpoint of await context.endpoints()) {
    context.sink.out(`Defragmenting "${endpoint}"\n`);
    const { clientContext } = await context.clientFor([endpoint]);
    await clientContext.calls.call('defragment', {}, { kind: 'once', withoutLeader: true }, { timeout: '30s' });
    context.sink.out(`Defragmented "${endpoint}"\n`);
  }
}

function standardDeviation(latenciesS: readonly number[]): number {
  const mean = latenciesS.reduce((sum, each) => sum + each, 0) / Math.max(1, latenciesS.length);
  const squares = latenciesS.reduce((sum, each) => sum + (each - mean) ** 2, 0);
  return Math.sqrt(squares / Math.max(1, latenciesS.length));
}

function errorLines({ errors }: LoadReport): readonly string[] {
  if (errors.size === 0) return [];
  return ['FAIL: too many errors\n', ...[...errors].map(([text, count]) => `FAIL: ERROR(${text}) -> ${count}\n`)];
}

/** Reads the resident memory size from the member's metrics. */
async function fetchResidentBytes({ values }: Context, endpoint: string): Promise<number> {
  const failure = (reason: string): Exit => generalError(`cannot read the memory use of ${endpoint}: ${reason}`);
  const { text } = await fetchPage(endpoint, '/metrics', loadTlsOptions(values), 5_000).catch((error: Error) => {
    throw failure(error.message);
  });
  const found = /^process_resident_memory_bytes ([\d.e+]+)/m.exec(text)?.[1];
  if (found === undefined) throw failure('/metrics has no process_resident_memory_bytes');
  return Number(found);
}

export const checkCommands: readonly Command[] = [perf, datascale];
