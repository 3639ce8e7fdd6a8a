/** Runs etcd's own `benchmark` tool, whose Go clients connect to all members. */
import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { goPrograms } from '../../compat/go-module.ts';
import type { Cluster } from '../clusters.ts';
import type { Benchmark } from '../options.ts';
import { cpuSeconds } from '../process-stats.ts';
import { compare } from './compare.ts';
import type { Sample } from './figures.ts';

const tool = 'go.etcd.io/etcd/v3/tools/benchmark';
const toolVersion = 'v3.7.3';
const timeoutMs = 300_000;

type Workload = readonly [args: string, operations: number];

const put = 'put --key-size=8 --key-space-size=100000 --val-size=256';
const read = 'range foo --consistency=l';

const workloads: Readonly<Record<string, Workload>> = {
  'put, 1 client': [`${put} --conns=1 --clients=1 --sequential-keys`, 2_000],
  'put, 1,000 clients': [`${put} --conns=100 --clients=1000`, 30_000],
  'linearizable read, 1 client': [`${read} --conns=1 --clients=1`, 3_000],
  'linearizable read, 1,000 clients': [`${read} --conns=100 --clients=1000`, 40_000],
  'contended lock, 20 clients': ['stm --stm-locker=lock-client --keys=100 --conns=10 --clients=20', 600],
};

export const stock: Benchmark = {
  summary: "throughput, latency and CPU under etcd's benchmark tool (needs Go)",
  defaults: { target: 'both', rounds: 3, only: '', svg: '' },
  run: (options) => compare(workloads, measure, options),
};

async function measure({ endpoints, pids }: Cluster, [args, operations]: Workload): Promise<Sample> {
  const folder = await goPrograms('benchmark', {
    requires: [`go.etcd.io/etcd/v3@${toolVersion}`],
    programs: { benchmark: tool },
  });
  const body = JSON.stringify({ key: btoa('foo'), value: btoa('bar') });
  const response = await fetch(`http://${endpoints[0]}/v3/kv/put`, { method: 'POST', body });
  if (!response.ok) throw new Error(`cannot put the key to read: ${await response.text()}`);
  const argv = ['--precise', `--endpoints=${endpoints.join(',')}`, ...args.split(' '), `--total=${operations}`];
  const cpuBefore = cpuSeconds(pids);
  const { stdout } = await promisify(execFile)(join(folder, 'benchmark'), argv, { timeout: timeoutMs });
  const figure = (label: string): number => {
    const value = Number(new RegExp(`${label}\\s+(\\S+)`).exec(stdout)?.[1]);
    if (Number.isNaN(value) || stdout.includes('Error distribution'))
      throw new Error(`benchmark ${args} failed:\n${stdout}`);
    return value;
  };
  return {
    operations,
    seconds: operations / figure('Requests/sec:'),
    msMedian: figure('50% in') * 1_000,
    msP99: figure('99% in') * 1_000,
    memberCpuSeconds: cpuSeconds(pids) - cpuBefore,
  };
}
