/**
 * The scenario of `npm run chaos -- --soak`: rounds of operations under light load, with TLS and authentication. It
 * also checks that the operations explain all client errors, and that a member which runs throughout does not grow.
 */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { Prng } from '../../../src/base/prng.ts';
import { DynamicCluster } from '../../launcher/dynamic-cluster.ts';
import { clientTarget } from '../../launcher/layout.ts';
import type { MemberProcess } from '../../launcher/member-process.ts';
import { allocatePorts } from '../membership/actions.ts';
import { atDisposalOrExit, type Load, Runner, type RunOptions, type RunReport } from '../runner.ts';
import { formatClock } from '../timeline.ts';
import { ClientErrorLog } from './client-errors.ts';
import { createReportingClient, runSession } from './clients.ts';
import { checkGrowth, describeUsage, type Trend, type Usage } from './growth.ts';
import { type Operation, operations } from './operations.ts';
import { measureUsage } from './usage.ts';

export interface SoakOptions extends RunOptions, Pick<Load, 'leases'> {
  /** The round that is running at this time is the last. */
  readonly seconds: number;
}

export interface SoakReport extends RunReport {
  readonly operations: number;
  readonly membersAdded: number;
  readonly sessions: number;
  readonly clientErrors: number;
  readonly trends: readonly Trend[];
}

/** Compaction keeps the data at a constant size. */
const flags = ['--scrub-interval=1s', '--auto-compaction-retention=1m', '--bcrypt-cost=4'];

export async function runSoak(options: SoakOptions): Promise<SoakReport> {
  const { seconds, leases, seed, log } = options;
  const directory = mkdtempSync(join(tmpdir(), 'leasehold-soak-'));
  using _cleanup = atDisposalOrExit(() => rmSync(directory, { recursive: true, force: true }));
  const gcReportPath = join(directory, 'heap');
  const faultEnv = { FAULT_GC_REPORT: gcReportPath };
  const cluster = await DynamicCluster.start({ flags, rootPassword: 'soak', faultEnv });
  const permanent = cluster.members[0] as MemberProcess;
  const ports = await allocatePorts(cluster);
  const errors = new ClientErrorLog(cluster, (text) => runner.violations.push(text));
  const client = createReportingClient(ports.map(clientTarget), permanent, errors.add);
  const load = { leases, writers: 2, putIntervalMs: 50, watchesPuts: true };
  await using runner: Runner = new Runner(cluster, client, load, options);
  const prng = new Prng(seed, 'soak');
  const samples: Usage[] = [];
  let sessions = 0;

  await runner.underLoad(async () => {
    for (const name of shuffledRounds(prng, () => runner.elapsedMs >= 1_000 * seconds)) {
      const leader = await cluster.leader();
      const targetsLeader = name === 'kill' || (name === 'transfer' && leader !== permanent);
      const context = { cluster, ports, prng: prng.fork(`${samples.length}`), permanent, log };
      errors.endPeriod('no operation');
      await operations[name](context).finally(() => errors.endPeriod(name, leader, targetsLeader));

      if (await runSession(permanent, `lock/${samples.length}`, errors.add)) sessions++;
      await pause(1_000);
      await runner.checkRecovery();
      const usage = await measureUsage(permanent, gcReportPath);
      samples.push(usage);
      log(`${formatClock(runner.elapsedMs)} of ${formatClock(1_000 * seconds)}: ${name}; ${describeUsage(usage)}`);
    }
  });
  errors.endPeriod('no operation');
  const growth = checkGrowth(samples);
  for (const text of growth.violations) runner.violations.push(text);
  return {
    ...runner.report(),
    operations: samples.length,
    membersAdded: cluster.allMembers.length - cluster.initial.members.length,
    sessions,
    clientErrors: errors.count,
    trends: growth.trends,
  };
}

/** Yields every operation once per round, in random order, until `isOver` holds after a round. */
function* shuffledRounds(prng: Prng, isOver: () => boolean): Generator<Operation> {
  do {
    const remaining = Object.keys(operations) as Operation[];
    while (remaining.length > 0) yield* remaining.splice(prng.below(remaining.length), 1);
  } while (!isOver());
}
