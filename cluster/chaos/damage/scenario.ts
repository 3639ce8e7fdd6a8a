/**
 * The scenario of `npm run damage`. Each round damages the files of running members, and then restarts all members. It
 * also checks that each member starts without damage and has every acknowledged write. S10, S11.
 */
import { existsSync, readFileSync, rmSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { Prng } from '../../../src/base/prng.ts';
import { isNotFoundError } from '../../../src/storage/fs/errors.ts';
import { waitUntilAllReady } from '../../launcher/cluster.ts';
import { DynamicCluster } from '../../launcher/dynamic-cluster.ts';
import { type MemberProcess, metric } from '../../launcher/member-process.ts';
import { checkPuts } from '../checks.ts';
import { Runner, type RunOptions, type RunReport } from '../runner.ts';
import { createEtcd3Client, type HostPolicy, withRetries } from '../workload.ts';
import { fileFaults, listFiles } from './file-faults.ts';
import { readGeneration, untilScrubbed, waitFor } from './observe.ts';

export interface DamageOptions extends RunOptions {
  /** Rounds in which the members finish their repairs. */
  readonly rounds: number;
  /** Further rounds in which they are killed during a repair. */
  readonly kills: number;
}

interface DamageCounts {
  damagedFiles: number;
  damagedTables: number;
  /** How often LevelDB ended a member by reading a damaged table. */
  tableCrashes: number;
  repairs: number;
  /** Kills that left two generations on disk. */
  interruptedRepairs: number;
}

interface Context extends Pick<RunOptions, 'log'> {
  readonly prng: Prng;
  readonly counts: DamageCounts;
}

/**
 * Damage to a running member's table can make LevelDB end the process with these signals
 * (docs/internals/storage.md#leveldbs-tables).
 */
const tableCrashSignals = ['SIGBUS', 'SIGABRT'];
export const isTable = (name: string): boolean => name.endsWith('.ldb');

/** Every round restarts all members. By default, the client would then avoid them for 5 s. */
const noBackoff = {
  faultHandling: { host: () => ({ execute: (attempt: () => unknown) => attempt() }) as HostPolicy },
  grpcOptions: { 'grpc.use_local_subchannel_pool': 1 },
};

export async function runDamage(options: DamageOptions): Promise<RunReport & DamageCounts> {
  const { rounds, kills, seed, log } = options;
  const cluster = await DynamicCluster.start({ flags: ['--scrub-interval=500ms'] });
  const { members } = cluster;
  const load = { leases: 0, writers: 1, putIntervalMs: 20, keepsPuts: true };
  await using runner = new Runner(cluster, createEtcd3Client(cluster.initial.endpoints, noBackoff), load, options);
  const counts = { damagedFiles: 0, damagedTables: 0, tableCrashes: 0, repairs: 0, interruptedRepairs: 0 };
  const context = { prng: new Prng(seed, 'damage'), log, counts };

  await runner.underLoad(async () => {
    for (let round = 1; round <= rounds + kills; round++) {
      const first = context.prng.below(members.length);
      const victims = [...members, ...members].slice(first, first + 1 + (round % members.length));
      log(`round ${round}`);
      // The damage must hit members that are writing.
      runner.puts.mark();
      await runner.puts.afterMark();
      if (round <= rounds) {
        await Promise.all(victims.map((member) => damage(member, context)));
        for (const member of members) await countRepairs(member, victims.includes(member), context);
        // A member that starts with damage gets a snapshot from a peer, which would hide the failed repair.
        for (const [i, text] of (await restartAll(members)).entries()) {
          if (text.includes('is lost')) throw new Error(`${members[i]?.name} started with damage:\n${text}`);
        }
      } else {
        await Promise.all(victims.map((member) => killDuringRepair(member, victims.length, context)));
        await restartAll(members);
      }
      await runner.checkRecovery();
      for (const member of members) await checkPutsOn(member, runner);
    }
  });
  const { tableCrashes, damagedTables } = counts;
  if (tableCrashes > 1 + damagedTables / 4) {
    runner.violations.push(
      `${tableCrashes} of ${damagedTables} damaged tables ended a member before a scrub found them`,
    );
  }
  return { ...runner.report(), ...counts };
}

/** Damages a random data file of a running member, and returns its relative path. */
export async function damageRandomFile(
  member: MemberProcess,
  prng: Prng,
  log: (line: string) => void,
  isSpared: (name: string) => boolean = () => false,
): Promise<string> {
  let name = '';
  await waitFor(member, 'a file was damaged', () => {
    try {
      // Lock files and LevelDB's diagnostic log hold no data.
      name = prng.pick(listFiles(member.dataDir).filter((each) => !/LOCK|LOG/.test(each) && !isSpared(each)));
      const [faultName, inject] = prng.pick(Object.entries(fileFaults));
      inject(join(member.dataDir, name), prng);
      log(`  ${member.name}: ${name} ${faultName}`);
      return true;
    } catch (error) {
      // The member has just deleted the file itself.
      if (isNotFoundError(error)) return false;
      throw error;
    }
  });
  return name;
}

/** Damages a file, and waits for its repair. */
async function damage(member: MemberProcess, { prng, log, counts }: Context): Promise<void> {
  const name = await damageRandomFile(member, prng, log);
  counts.damagedFiles++;
  if (isTable(name)) counts.damagedTables++;
  try {
    await untilScrubbed(member);
  } catch (error) {
    const exit = String(member.exits.at(-1));
    if (member.running || !isTable(name) || !tableCrashSignals.includes(exit)) throw error;
    log(`  ${member.name}: ended with ${exit}, and must recover at its next start`);
    counts.tableCrashes++;
    member.start();
    await waitUntilAllReady([member], 60_000);
    await untilScrubbed(member);
  }
}

async function countRepairs(member: MemberProcess, isVictim: boolean, { log, counts }: Context): Promise<void> {
  let repairs = -1;
  await waitFor(member, 'it served its metrics', async () => {
    repairs = (await metric(member, 'leasehold_disk_repairs_total')) ?? -1;
    return repairs >= 0;
  });
  counts.repairs += repairs;
  // Damage to unused bytes needs no repair.
  if (repairs !== Number(isVictim)) log(`  ${member.name}: ${repairs} repairs`);
}

/**
 * Kills a member at a random step of a repair. The damage must be one that the cluster can restart with: a missing
 * OWNER file requires a snapshot from a peer, so it is used only for a single victim.
 */
async function killDuringRepair(
  member: MemberProcess,
  victimCount: number,
  { prng, log, counts }: Context,
): Promise<void> {
  const [current, next] = [await readGeneration(member), await readGeneration(member, 1)];
  const step = prng.pick([next.directory, join(next.backend, 'OWNER'), next.log, join(next.log, '000000000001.wal')]);
  rmSync(join(current.backend, victimCount === 1 ? 'OWNER' : 'LOCK'));
  await waitFor(member, 'its repair', () => existsSync(step), 2);
  await sleep(prng.below(30));
  await member.stop('SIGKILL');
  if (existsSync(current.directory)) counts.interruptedRepairs++;
  log(`  ${member.name}: killed ${existsSync(current.directory) ? 'during' : 'after'} its repair`);
}

/** Kills and starts all members. Returns what each has logged since its start. */
async function restartAll(members: readonly MemberProcess[]): Promise<string[]> {
  await Promise.all(members.map((member) => member.stop('SIGKILL')));
  const offsets = members.map(({ logFile }) => statSync(logFile).size);
  for (const member of members) member.start();
  await waitUntilAllReady(members, 60_000);
  return members.map(({ logFile }, i) => readFileSync(logFile).subarray(offsets[i]).toString());
}

/** Checks that this member has the acknowledged puts of all rounds. */
async function checkPutsOn(member: MemberProcess, { puts, keptPuts }: Runner): Promise<void> {
  const all = { prefix: puts.prefix, acknowledged: keptPuts.flatMap(({ acknowledged }) => acknowledged) };
  const violations: string[] = [];
  const client = createEtcd3Client([member.endpoint]);
  await withRetries(() => checkPuts(client, all, violations)).finally(() => client.close());
  if (violations.length > 0) throw new Error(`${member.name}: ${violations[0]}`);
}
