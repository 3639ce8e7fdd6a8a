/**
 * `leasectl bench` runs lease workloads against a cluster that may be in use. Every key is attached to its own lease,
 * so nothing is left behind even if this process is killed.
 */
import type { Client } from '../../../client/client.ts';
import { LeaseError } from '../../../client/errors.ts';
import { type Load, type LoadReport, runLoad } from '../bench/load.ts';
import {
  evaluate,
  formatRate,
  formatResult,
  headerRow,
  nameWidth,
  summarize,
  type WorkloadResult,
} from '../bench/results.ts';
import type { Command, Context } from '../context.ts';
import { badArgs, Exit, exitCodes, generalError } from '../exit.ts';
import { valueFlag } from '../flags.ts';
import { hex16 } from '../output/go-format.ts';
import { formatCount } from '../output/text.ts';

const clientsMax = 1_000;
/** This many leases use 25 MB of memory on each member. */
const leasesMax = 100_000;
/** Leases outlive the workloads by this long, which leaves time to revoke them. */
const cleanupMs = 60_000;
const redrawIntervalMs = 100;
const clearLine = '\r\u001b[K';

interface Workload extends Pick<Load, 'call' | 'callsMax'> {
  readonly name: string;
}

export const bench: Command = {
  name: 'bench',
  summary: 'Measure the throughput and latency of grants, renewals, writes and reads',
  about: `Sends each kind of request as fast as the cluster responds. Use --rate to limit the effect on other clients.
Revokes its leases, and with them its keys, when it ends or is interrupted. Exits with 1 if requests failed or were slow.`,
  examples: ['bench', 'bench --rate=500 --duration=1m  # on a cluster that is in use', 'bench -w json'],
  flags: [
    valueFlag('duration', '5s', 'Duration of each workload', 'duration'),
    valueFlag('clients', '50', 'Number of concurrent requests', 'number'),
    valueFlag('rate', '0', 'Maximum requests per second; 0 for no limit', 'number'),
    valueFlag('val-size', '256', 'Value size in bytes', 'number'),
    valueFlag('prefix', '/leasectl-bench/', 'Prefix of the test keys'),
  ],
  prints: 'rows',
  noAbbreviation: true,
  handlesInterrupt: true,
  async run(context) {
    const { output, sink, style, interrupted } = context;
    const load = parseLoad(context);
    const leases = new Leases(await context.client(), load.durationMs);
    const workloads = createWorkloads(context, leases);
    const results: WorkloadResult[] = [];
    const before = performance.eventLoopUtilization();
    try {
      // Connect first, and fail early if any kind of request is rejected.
      for (const { call } of workloads) await call(0);
      if (output.isSimple) sink.out(`${style.name(headerRow)}\n`);
      for (const { name, ...workload } of workloads) {
        const report = await runWithProgress(context, name, { ...load, ...workload, signal: interrupted });
        if (interrupted.aborted) break;
        results.push({ name, report });
        if (output.isSimple) sink.out(`${formatResult({ name, report })}\n`);
      }
    } finally {
      await leases.revokeAll(context, load.concurrency);
    }
    if (interrupted.aborted) throw new Exit(exitCodes.interrupted, '');
    printResults(context, results, performance.eventLoopUtilization(before).utilization);
  },
};

function parseLoad({ values }: Context): Omit<Load, 'call' | 'signal'> & { readonly durationMs: number } {
  const [concurrency, rate] = [Number(values.number('clients')), Number(values.number('rate'))];
  if (concurrency < 1 || concurrency > clientsMax) throw badArgs(`--clients is ${concurrency}; use 1 to ${clientsMax}`);
  if (rate < 0) throw badArgs(`--rate is ${rate}; use 0 for no limit`);
  return { concurrency, perSecond: rate === 0 ? undefined : rate, durationMs: values.ms('duration') };
}

function createWorkloads({ values }: Context, leases: Leases): readonly Workload[] {
  const { client } = leases;
  const keyForLease = (lease: bigint): string => `${values.text('prefix')}${hex16(lease)}`;
  const size = Number(values.number('val-size'));
  if (size < 0) throw badArgs(`--val-size is ${size}; use 0 or more`);
  const value = Buffer.alloc(size);
  // There may be fewer puts than grants, so only the first leases have a key to read.
  let putCount = 0;
  return [
    { name: 'grant a lease', call: () => leases.grant(), callsMax: leasesMax },
    { name: 'keep it alive', call: (index) => client.keepAliveOnce(leases.at(index)) },
    {
      name: 'put a key with it',
      call: (index) => {
        putCount = index + 1;
        return client.put(keyForLease(leases.at(index)), value, { lease: leases.at(index) });
      },
    },
    { name: 'read the key', call: (index) => client.get(keyForLease(leases.at(index % putCount))) },
  ];
}

/** All leases of one run. */
class Leases {
  readonly client: Client;
  readonly #ttlMs: number;
  /**
   * IDs count up from this random one, whose low 17 bits leave room for `leasesMax` leases. Choosing the IDs here lets
   * a lease be revoked even if its grant got no response. With 45 random bits, every ID is a positive int64.
   */
  readonly #firstId = (BigInt(Math.floor(Math.random() * 2 ** 45)) << 17n) + 1n;
  readonly #granted: bigint[] = [];
  #grantsStarted = 0;

  constructor(client: Client, workloadMs: number) {
    this.client = client;
    // A lease must outlast all four workloads.
    this.#ttlMs = 4 * workloadMs + cleanupMs;
  }

  async grant(): Promise<void> {
    const { id } = await this.client.grant(this.#ttlMs, { id: this.#firstId + BigInt(this.#grantsStarted++) });
    this.#granted.push(id);
  }

  /** Returns the ID of a granted lease. The index wraps around. */
  at(index: number): bigint {
    return this.#granted[index % this.#granted.length] ?? 0n;
  }

  /** Revokes all leases. If that fails, prints when the remaining ones will expire. */
  async revokeAll(context: Context, concurrency: number): Promise<void> {
    const stop = new AbortController();
    let revoked = 0;
    const call = async (index: number): Promise<void> => {
      try {
        // `isUnique` says that the ID is never granted again, which allows the client to retry the revoke.
        await this.client.leaseParts.calls.revoke(this.#firstId + BigInt(index), {}, { isUnique: true });
      } catch (error) {
        if (!(error instanceof LeaseError) || error.code !== 'lease_not_found') {
          stop.abort();
          throw error;
        }
      }
      revoked++;
    };
    const load = { call, concurrency, callsMax: this.#grantsStarted, durationMs: cleanupMs, signal: stop.signal };
    await runWithProgress(context, 'revoke the leases', load);
    const remaining = this.#grantsStarted - revoked;
    if (remaining > 0) {
      context.sink.err(
        `${formatCount(remaining)} leases could not be revoked; they expire within ${this.#ttlMs / 1_000} s\n`,
      );
    }
  }
}

/** Runs a load, and shows a progress line on a terminal meanwhile. */
async function runWithProgress({ isStderrTerminal, sink }: Context, name: string, load: Load): Promise<LoadReport> {
  const startMs = performance.now();
  let [calls, drawnMs] = [0, startMs];
  const report = await runLoad(load, (fraction) => {
    calls++;
    const nowMs = performance.now();
    if (!isStderrTerminal || nowMs - drawnMs < redrawIntervalMs) return;
    drawnMs = nowMs;
    const rate = formatRate((calls * 1_000) / (nowMs - startMs));
    sink.err(`${clearLine}${name.padEnd(nameWidth)}${rate.padStart(10)}  ${Math.floor(fraction * 100)} %`);
  });
  if (isStderrTerminal) sink.err(clearLine);
  return report;
}

function printResults({ output }: Context, results: readonly WorkloadResult[], utilization: number): void {
  const { ok, says } = evaluate(results, utilization);
  output.rows({
    simple: () => says.map((each) => `${each}\n`),
    table: () => [headerRow, ...results.map(formatResult), ...says, ''].join('\n'),
    json: () => ({ ok, says, calls: results.map(summarize) }),
    fields: (lines) => {
      for (const { name, ms, errors, ...rates } of results.map(summarize)) {
        lines.quoted('Name', name);
        for (const [metric, value] of Object.entries({ ...rates, ...ms })) lines.plain(metric, value);
        const errorCount = Object.values(errors).reduce((sum, count) => sum + count, 0);
        lines.plain('errors', errorCount).blankLine();
      }
      lines.plain('ok', ok);
    },
  });
  if (!ok) throw generalError();
}
