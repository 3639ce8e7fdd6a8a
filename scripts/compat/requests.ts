/**
 * Sends the same random valid and invalid requests to etcd and leasehold. Status codes, error texts and responses must
 * be equal, apart from ids, terms, remaining TTLs and the differences in docs/reference/etcd-differences.md.
 * test/server/api/differential defines the requests and the allowed differences. Both clusters are recreated after a
 * difference that may have made their states diverge.
 */

import { CommandLine } from '../../cluster/command-line.ts';
import { ProcessCluster } from '../../cluster/launcher/cluster.ts';
import { etcdRevisions } from '../../cluster/launcher/layout.ts';
import { Prng } from '../../src/base/prng.ts';
import { methodTypes, wireType } from '../../src/server/api/wire/codec.ts';
import { toNumber } from '../../src/server/api/wire/int64.ts';
import { wire } from '../../src/server/api/wire/messages.ts';
import { skipReason } from '../../test/server/api/differential/comparable.ts';
import { ComparedServer } from '../../test/server/api/differential/compared-server.ts';
import { isSame, knownDifference } from '../../test/server/api/differential/known-differences.ts';
import { RandomCalls, type Step } from '../../test/server/api/differential/random-calls.ts';
import { classifyEncoding } from '../../test/server/api/wire/classify-encoding.ts';
import type { Status } from '../../test/server/api/wire-client.ts';
import { RealEtcd } from '../../test/support/real-etcd.ts';

export interface CompareOptions {
  readonly count: number;
  readonly seed: number;
  /** Number of leasehold's members, used in turn. */
  readonly members: number;
  /** The run stops after more differences than this. */
  readonly differencesMax: number;
  readonly print: (line: string) => void;
}

export interface Difference {
  /** The request, in the notation of the command that repeats it. */
  readonly request: string;
  readonly etcd: unknown;
  readonly ours: unknown;
}

export interface RequestsReport {
  readonly sent: number;
  /** The number of requests that were rejected. */
  readonly rejected: number;
  /** How often each kind was generated, including requests that were not sent. */
  readonly kinds: ReadonlyMap<string, number>;
  readonly differences: readonly Difference[];
}

/** Read-only requests. Different responses to them do not make the states diverge. */
const reads = /\/(Range|HashKV|Hash|Status|MemberList|LeaseLeases|LeaseTimeToLive|AuthStatus|UserList|RoleList)$/;

/** Sends requests to both until the requested number is reached. */
export async function compareRequests(options: CompareOptions): Promise<RequestsReport> {
  const report = { sent: 0, rejected: 0, kinds: new Map<string, number>(), differences: [] as Difference[] };
  for (let round = 0; report.sent < options.count && report.differences.length <= options.differencesMax; round++) {
    await runRound(options, options.seed + round, report);
  }
  return report;
}

type MutableReport = { sent: number; rejected: number; kinds: Map<string, number>; differences: Difference[] };

/** Runs until the states may differ, or all requests are done. */
async function runRound(options: CompareOptions, seed: number, report: MutableReport): Promise<void> {
  const etcd = await RealEtcd.start();
  const cluster = await ProcessCluster.start({ members: options.members, proxied: false, flags: [etcdRevisions] });
  const theirs = new ComparedServer([etcd.address]);
  const ours = new ComparedServer(cluster.endpoints);
  try {
    await cluster.ready();
    await cluster.leader();
    const calls = new RandomCalls(new Prng(seed, 'differential'));
    for (let at = 0; report.sent < options.count && report.differences.length <= options.differencesMax;) {
      const { kind, step } = calls.next();
      const reason = findSkipReason(ours, step);
      count(report.kinds, reason === undefined ? kind : `(left out: ${reason})`);
      if (reason !== undefined) continue;
      at++;
      if (++report.sent % 10_000 === 0) options.print(`${report.sent} of ${options.count} requests compared`);
      const [expected, actual] = await Promise.all([theirs.run(step), ours.run(step)]);
      const known = isSame(actual, expected) ? undefined : knownDifference(step, expected, actual);
      if (known !== undefined) count(report.kinds, `(known: ${known})`);
      else if (!isSame(actual, expected)) {
        const request = `seed ${seed}, request ${at}: ${describeStep(ours, step)}`;
        report.differences.push({ request, etcd: expected, ours: actual });
        if ((step.type !== 'unary' && step.type !== 'bytes') || !reads.test(step.path)) return;
      }
      if (isStatus(actual)) report.rejected++;
      else updateObservedState(calls, ours, step, actual as ResponseSummary);
    }
  } finally {
    theirs.close();
    ours.close();
    etcd.stop();
    await cluster.stop();
  }
}

function count(kinds: Map<string, number>, kind: string): void {
  kinds.set(kind, (kinds.get(kind) ?? 0) + 1);
}

function findSkipReason(server: ComparedServer, step: Step): string | undefined {
  if (step.type !== 'unary' && step.type !== 'bytes') return undefined;
  const request = encodeRequest(server, step);
  const type = methodTypes(step.path).request;
  const encoding = classifyEncoding(type, request);
  if (encoding === 'ambiguous') return 'ambiguous protobuf encoding';
  return encoding === 'valid' ? skipReason(step.path, wireType<object>(type).decode(request)) : undefined;
}

function describeStep(server: ComparedServer, step: Step): string {
  if (step.type === 'bytes') return `${step.path} ${Buffer.from(step.request).toString('hex')}`;
  if (step.type === 'unary') {
    return `${step.path} ${JSON.stringify(step.message)} ${Buffer.from(server.encode(step.path, step.message)).toString('hex')}`;
  }
  return JSON.stringify(step);
}

interface ResponseSummary {
  readonly header?: { readonly revision?: string };
  readonly count?: string;
}

function updateObservedState(
  { seen }: RandomCalls,
  server: ComparedServer,
  step: Step,
  { header, count }: ResponseSummary,
): void {
  seen.revision = Number(header?.revision ?? seen.revision);
  if (Number(count ?? 0) > 11) seen.hasManyKeys = true;
  if ((step.type === 'unary' || step.type === 'bytes') && step.path.endsWith('/Compact')) {
    seen.compacted = toNumber(wire.CompactionRequest.decode(encodeRequest(server, step)).revision);
  }
}

function encodeRequest(server: ComparedServer, step: Extract<Step, { type: 'unary' | 'bytes' }>): Uint8Array {
  return step.type === 'bytes' ? step.request : server.encode(step.path, step.message);
}

function isStatus(actual: unknown): actual is Status {
  return typeof actual === 'object' && actual !== null && 'code' in actual && 'text' in actual;
}

const help = `Usage: npm run compat -- requests [flags]

  --count=N     requests to send                                   (default 10000)
  --seed=N      seed, to repeat one run                            (default: from the clock)
  --members=N   leasehold cluster size                             (default 1)

Prints each difference that docs/reference/etcd-differences.md does not have, with the request that shows it; exit 1 if there is one.
`;

/** Runs the command with the arguments after its name. Resolves with its exit code. */
export async function runRequests(args: readonly string[]): Promise<number> {
  const commandLine = new CommandLine({ name: 'compat requests', help, values: ['count', 'seed', 'members'] }, [
    ...args,
  ]);
  const flags = {
    count: commandLine.count('count', 10_000),
    seed: commandLine.count('seed', Date.now() % 1_000_000, 0),
    members: commandLine.count('members', 1),
  };
  const print = (line: string): void => void process.stdout.write(`${line}\n`);
  print(`${flags.count} requests, seed ${flags.seed}, ${flags.members} member(s)`);
  const { sent, rejected, kinds, differences } = await compareRequests({ ...flags, differencesMax: 20, print });
  for (const { request, etcd, ours } of differences) {
    print(`${request}\n  etcd ${JSON.stringify(etcd)}\n  ours ${JSON.stringify(ours)}`);
  }
  for (const [kind, times] of [...kinds].sort(([, a], [, b]) => b - a)) print(`${String(times).padStart(8)} ${kind}`);
  print(`${sent} requests, ${rejected} rejected by both, ${differences.length} differences`);
  return differences.length === 0 ? 0 : 1;
}
