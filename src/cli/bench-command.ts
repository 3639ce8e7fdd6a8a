/**
 * `leasectl bench`: a load like that of clients with leases, against a cluster that may be in use. Every key hangs on a lease of its own,
 * so that nothing stays even if this process is killed.
 */
import type { Client } from '../client/client.ts';
import { LeaseError } from '../client/errors.ts';
import { figures, head, line, type Measured, nameColumns, rateText, verdict } from './bench/figures.ts';
import type { Command, Context } from './context.ts';
import { badArgs, Exit, exitCodes } from './exit.ts';
import { valueFlag } from './flags.ts';
import { hex16 } from './go-text.ts';
import { callMany, type Load } from './load.ts';
import { grouped } from './output/text.ts';

const clientsMax = 1_000;
/** They take 25 MB of every member's memory. */
const leasesMax = 100_000;
/** Leases outlive the calls by this, for the time in which they are revoked. */
const spareMs = 60_000;
const drawEveryMs = 100;
const clearLine = '\r\u001b[K';

/** Calls of one kind. */
interface Road {
  readonly name: string;
  readonly call: (place: number) => Promise<unknown>;
  readonly calls?: number;
}

const bench: Command = {
  name: 'bench',
  usage: '',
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
  typedWhole: true,
  endsItself: true,
  async run(context) {
    const { output, sink, style, interrupted } = context;
    const load = loadOf(context);
    const leases = new Leases(await context.client(), load.ms);
    const roads = roadsOf(context, leases);
    const measured: Measured[] = [];
    const before = performance.eventLoopUtilization();
    try {
      // Connects, and ends the command if a kind of call is refused.
      for (const { call } of roads) await call(0);
      if (output.isSimple) sink.out(`${style.name(head)}\n`);
      for (const { name, call, calls } of roads) {
        const limit = calls === undefined ? {} : { calls };
        const report = await callMany({ ...load, ...limit, call, signal: interrupted }, progress(context, name));
        if (context.isTerminal) sink.err(clearLine);
        if (interrupted.aborted) break;
        measured.push({ name, report });
        if (output.isSimple) sink.out(`${line({ name, report })}\n`);
      }
    } finally {
      await leases.end(context, load.callers);
    }
    if (interrupted.aborted) throw new Exit(exitCodes.interrupted, '');
    show(context, measured, performance.eventLoopUtilization(before).utilization);
  },
};

export const benchCommands: readonly Command[] = [bench];

function loadOf({ values }: Context): Omit<Load, 'call' | 'signal'> & { readonly ms: number } {
  const [callers, rate] = [Number(values.number('clients')), Number(values.number('rate'))];
  if (callers < 1 || callers > clientsMax) throw badArgs(`--clients is ${callers}; use 1 to ${clientsMax}`);
  if (rate < 0) throw badArgs(`--rate is ${rate}; use 0 for no limit`);
  return { callers, perSecond: rate === 0 ? undefined : rate, ms: values.ms('duration') };
}

function roadsOf({ values }: Context, leases: Leases): readonly Road[] {
  const { client } = leases;
  const keyOf = (lease: bigint): string => `${values.text('prefix')}${hex16(lease)}`;
  const size = Number(values.number('val-size'));
  if (size < 0) throw badArgs(`--val-size is ${size}; use 0 or more`);
  const value = Buffer.alloc(size);
  return [
    { name: 'grant a lease', call: () => leases.grant(), calls: leasesMax },
    { name: 'keep it alive', call: (place) => client.keepAliveOnce(leases.at(place)) },
    {
      name: 'put a key with it',
      call: (place) => client.put(keyOf(leases.at(place)), value, { lease: leases.at(place) }),
    },
    { name: 'read the key', call: (place) => client.get(keyOf(leases.at(place))) },
  ];
}

/** All leases of one run. */
class Leases {
  readonly client: Client;
  readonly #ttlMs: number;
  /** Chosen here, so that a lease whose grant was not answered can be revoked too. */
  readonly #firstId = (BigInt(Math.floor(Math.random() * 2 ** 45)) << 17n) + 1n;
  readonly #granted: bigint[] = [];
  #begun = 0;

  constructor(client: Client, roadMs: number) {
    this.client = client;
    this.#ttlMs = 4 * roadMs + spareMs;
  }

  async grant(): Promise<void> {
    const { id } = await this.client.grant(this.#ttlMs, { id: this.#firstId + BigInt(this.#begun++) });
    this.#granted.push(id);
  }

  /** One of those that were granted. */
  at(place: number): bigint {
    return this.#granted[place % this.#granted.length] ?? 0n;
  }

  /** Revokes all. If the cluster cannot do it now, says that they end by themselves. */
  async end(context: Context, callers: number): Promise<void> {
    const stop = new AbortController();
    let ended = 0;
    const call = async (place: number): Promise<void> => {
      try {
        await this.client.revoke(this.#firstId + BigInt(place));
      } catch (error) {
        if (!(error instanceof LeaseError) || error.code !== 'lease_not_found') {
          stop.abort();
          throw error;
        }
      }
      ended++;
    };
    const load = { call, callers, calls: this.#begun, ms: spareMs, signal: stop.signal };
    await callMany(load, progress(context, 'revoke the leases'));
    if (context.isTerminal) context.sink.err(clearLine);
    const left = this.#begun - ended;
    if (left > 0)
      context.sink.err(`${grouped(left)} leases could not be revoked; they end within ${this.#ttlMs / 1_000} s\n`);
  }
}

/** Draws a line on the terminal after some of the calls. */
function progress({ isTerminal, sink }: Context, name: string): (share: number) => void {
  const beganMs = performance.now();
  let [calls, drawnMs] = [0, beganMs];
  return (share) => {
    calls++;
    const nowMs = performance.now();
    if (!isTerminal || nowMs - drawnMs < drawEveryMs) return;
    drawnMs = nowMs;
    const rate = rateText((calls * 1_000) / (nowMs - beganMs));
    sink.err(`${clearLine}${name.padEnd(nameColumns)}${rate.padStart(10)}  ${Math.floor(share * 100)} %`);
  };
}

function show({ output }: Context, measured: readonly Measured[], busy: number): void {
  const { ok, says } = verdict(measured, busy);
  output.rows({
    simple: () => says.map((each) => `${each}\n`),
    table: () => [head, ...measured.map(line), ...says, ''].join('\n'),
    json: () => ({ ok, says, calls: measured.map(figures) }),
    fields: (lines) => {
      for (const { name, ms, errors, ...rates } of measured.map(figures)) {
        lines.quoted('Name', name);
        for (const [what, value] of Object.entries({ ...rates, ...ms })) lines.plain(what, value);
        lines
          .plain(
            'errors',
            Object.values(errors).reduce((sum, count) => sum + count, 0),
          )
          .gap();
      }
      lines.plain('ok', ok);
    },
  });
  if (!ok) throw new Exit(exitCodes.error, '');
}
