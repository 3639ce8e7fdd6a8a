/**
 * Sends random valid and invalid requests one by one to etcd and to leasehold: code, text and answer must be equal, apart from ids, terms,
 * running clocks, and the differences in docs/reference/etcd-differences.md. test/services defines the requests and the allowed
 * differences. After a difference that may have left different states, both clusters start anew.
 */
import { parseArgs } from 'node:util';
import { ProcessCluster } from '../../cluster/cluster.ts';
import { Prng } from '../../src/base/prng.ts';
import { methodTypes, wireType } from '../../src/wire/codec.ts';
import { numberOf } from '../../src/wire/int64.ts';
import { wire } from '../../src/wire/messages.ts';
import { leftOut } from '../../test/services/comparable.ts';
import { ComparedServer } from '../../test/services/compared-server.ts';
import { isSame, knownDifference } from '../../test/services/known-differences.ts';
import { RandomCalls, type Step } from '../../test/services/random-calls.ts';
import type { Status } from '../../test/services/wire-client.ts';
import { RealEtcd } from '../../test/support/real-etcd.ts';
import { encodingOf } from '../../test/wire/plain-encoding.ts';

export interface RequestsAsked {
  readonly count: number;
  readonly seed: number;
  /** Number of leasehold's members, used in turn. */
  readonly members: number;
  /** The run stops after more differences than this. */
  readonly differencesMax: number;
  readonly tell: (line: string) => void;
}

export interface Difference {
  /** The request, in the notation of the command that repeats it. */
  readonly request: string;
  readonly etcd: unknown;
  readonly ours: unknown;
}

export interface RequestsReport {
  readonly asked: number;
  /** Number of requests that both refused alike. */
  readonly refused: number;
  /** How often each kind was drawn, including requests that were not sent. */
  readonly kinds: ReadonlyMap<string, number>;
  readonly differences: readonly Difference[];
}

/** Requests without effect: different answers to them do not mean different states. */
const reads = /\/(Range|HashKV|Hash|Status|MemberList|LeaseLeases|LeaseTimeToLive|AuthStatus|UserList|RoleList)$/;

/** Sends requests to both until the requested number is reached. */
export async function compareRequests(asked: RequestsAsked): Promise<RequestsReport> {
  const report = { asked: 0, refused: 0, kinds: new Map<string, number>(), differences: [] as Difference[] };
  for (let round = 0; report.asked < asked.count && report.differences.length <= asked.differencesMax; round++)
    await oneRound(asked, asked.seed + round, report);
  return report;
}

type Growing = { asked: number; refused: number; kinds: Map<string, number>; differences: Difference[] };

/** Runs until the states may differ, or all requests are done. */
async function oneRound(asked: RequestsAsked, seed: number, report: Growing): Promise<void> {
  const etcd = await RealEtcd.start();
  const cluster = await ProcessCluster.start({ members: asked.members, proxied: false });
  const theirs = new ComparedServer([etcd.address]);
  const ours = new ComparedServer(cluster.endpoints);
  try {
    await cluster.ready();
    await cluster.leader();
    const calls = new RandomCalls(new Prng(seed, 'differential'));
    for (let at = 0; report.asked < asked.count && report.differences.length <= asked.differencesMax; ) {
      const { kind, step } = calls.next();
      const reason = reasonToLeaveOut(ours, step);
      count(report.kinds, reason === undefined ? kind : `(left out: ${reason})`);
      if (reason !== undefined) continue;
      at++;
      if (++report.asked % 10_000 === 0) asked.tell(`${report.asked} of ${asked.count} requests compared`);
      const [wanted, told] = await Promise.all([theirs.do(step), ours.do(step)]);
      const known = isSame(told, wanted) ? undefined : knownDifference(step, wanted, told);
      if (known !== undefined) count(report.kinds, `(known: ${known})`);
      else if (!isSame(told, wanted)) {
        const request = `seed ${seed}, request ${at}: ${described(ours, step)}`;
        report.differences.push({ request, etcd: wanted, ours: told });
        if ((step.type !== 'unary' && step.type !== 'bytes') || !reads.test(step.path)) return;
      }
      if (isStatus(told)) report.refused++;
      else learn(calls, ours, step, told as Told);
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

function reasonToLeaveOut(server: ComparedServer, step: Step): string | undefined {
  if (step.type !== 'unary' && step.type !== 'bytes') return undefined;
  const request = requestOf(server, step);
  const type = methodTypes(step.path).request;
  const encoding = encodingOf(type, request);
  if (encoding === 'odd') return 'bytes that readers differ on';
  return encoding === 'plain' ? leftOut(step.path, wireType<object>(type).decode(request)) : undefined;
}

function described(server: ComparedServer, step: Step): string {
  if (step.type === 'bytes') return `${step.path} ${Buffer.from(step.request).toString('hex')}`;
  if (step.type === 'unary') {
    return `${step.path} ${JSON.stringify(step.message)} ${Buffer.from(server.encoded(step.path, step.message)).toString('hex')}`;
  }
  return JSON.stringify(step);
}

interface Told {
  readonly header?: { readonly revision?: string };
  readonly count?: string;
}

function learn({ seen }: RandomCalls, server: ComparedServer, step: Step, { header, count }: Told): void {
  seen.revision = Number(header?.revision ?? seen.revision);
  if (Number(count ?? 0) > 11) seen.crowded = true;
  if ((step.type === 'unary' || step.type === 'bytes') && step.path.endsWith('/Compact'))
    seen.compacted = numberOf(wire.CompactionRequest.decode(requestOf(server, step)).revision);
}

function requestOf(server: ComparedServer, step: Extract<Step, { type: 'unary' | 'bytes' }>): Uint8Array {
  return step.type === 'bytes' ? step.request : server.encoded(step.path, step.message);
}

function isStatus(told: unknown): told is Status {
  return typeof told === 'object' && told !== null && 'code' in told && 'text' in told;
}

const help = `Usage: npm run compat -- requests [flags]

  --count=N     so many requests                                   (default 10000)
  --seed=N      the same requests again                            (default: another each time)
  --members=N   of ours, asked in turn                             (default 1)

Prints each difference that docs/reference/etcd-differences.md does not have, with the request that shows it; exit 1 if there is one.
`;

/** Runs the command with the arguments after its name. Resolves with its exit code. */
export async function runRequests(args: readonly string[]): Promise<number> {
  const flags = flagsOf(args);
  if (flags === undefined) {
    process.stderr.write(help);
    return args.includes('--help') ? 0 : 2;
  }
  const tell = (line: string): void => void process.stdout.write(`${line}\n`);
  tell(`${flags.count} requests, seed ${flags.seed}, ${flags.members} member(s)`);
  const { asked, refused, kinds, differences } = await compareRequests({ ...flags, differencesMax: 20, tell });
  for (const { request, etcd, ours } of differences)
    tell(`${request}\n  etcd ${JSON.stringify(etcd)}\n  ours ${JSON.stringify(ours)}`);
  for (const [kind, times] of [...kinds].sort(([, a], [, b]) => b - a)) tell(`${String(times).padStart(8)} ${kind}`);
  tell(`${asked} requests, ${refused} of them refused alike, ${differences.length} differences`);
  return differences.length === 0 ? 0 : 1;
}

/** Undefined for an invalid command line. */
function flagsOf(args: readonly string[]): Pick<RequestsAsked, 'count' | 'seed' | 'members'> | undefined {
  try {
    const type = 'string';
    const { values } = parseArgs({ args: [...args], options: { count: { type }, seed: { type }, members: { type } } });
    const { count = '10000', seed = String(Date.now() % 1_000_000), members = '1' } = values;
    const flags = { count: Number(count), seed: Number(seed), members: Number(members) };
    return Object.values(flags).every((number) => Number.isSafeInteger(number) && number > 0) ? flags : undefined;
  } catch {
    return undefined;
  }
}
