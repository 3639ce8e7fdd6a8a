/**
 * Damages the files of running members under load, restarts all members, and checks that each has every acknowledged
 * write. S10, S11.
 */
import { existsSync, readFileSync, rmSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { Prng } from '../../../src/base/prng.ts';
import { isNotFoundError } from '../../../src/storage/fs/errors.ts';
import { ProcessCluster, waitUntilAllReady } from '../../launcher/cluster.ts';
import { type MemberProcess, metric } from '../../launcher/member-process.ts';
import { createEtcd3Client, withRetries } from '../workload.ts';
import { fileFaults, listFiles } from './file-faults.ts';
import { readGeneration, untilScrubbed, waitFor } from './observe.ts';

export interface DamageOptions {
  /** Rounds in which the members finish their repairs. */
  readonly rounds: number;
  /** Further rounds in which they are killed during a repair. */
  readonly kills: number;
  readonly seed: bigint;
  log(line: string): void;
}

export interface DamageReport {
  acknowledged: number;
  damagedFiles: number;
  damagedTables: number;
  /** How often LevelDB ended a member by reading a damaged table. */
  tableCrashes: number;
  repairs: number;
  /** Kills that left two generations on disk. */
  interruptedRepairs: number;
}

/**
 * Damage to a running member's table can make LevelDB end the process with these signals
 * (docs/internals/storage.md#leveldbs-tables).
 */
const tableCrashSignals = ['SIGBUS', 'SIGABRT'];
export const isTable = (name: string): boolean => name.endsWith('.ldb');

/** Rejects if a member cannot start, lacks a write, or exits for any reason but an occasional damaged table. */
export async function runDamage(options: DamageOptions): Promise<DamageReport> {
  const cluster = await ProcessCluster.start({ proxied: false, flags: ['--scrub-interval=500ms'] });
  try {
    await cluster.ready(60_000);
    const run = new DamageRun(cluster, options);
    for (let round = 1; round <= options.rounds + options.kills; round++) await run.round(round);
    const { tableCrashes, damagedTables } = run.report;
    if (tableCrashes > 1 + damagedTables / 4) {
      throw new Error(`${tableCrashes} of ${damagedTables} damaged tables ended a member before a scrub found them`);
    }
    return run.report;
  } finally {
    await cluster.stop();
  }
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

class DamageRun {
  readonly report: DamageReport = {
    acknowledged: 0,
    damagedFiles: 0,
    damagedTables: 0,
    tableCrashes: 0,
    repairs: 0,
    interruptedRepairs: 0,
  };
  readonly #cluster: ProcessCluster;
  readonly #options: DamageOptions;
  readonly #prng: Prng;
  readonly #acknowledged: string[] = [];

  constructor(cluster: ProcessCluster, options: DamageOptions) {
    this.#cluster = cluster;
    this.#options = options;
    this.#prng = new Prng(options.seed, 'damage');
  }

  async round(round: number): Promise<void> {
    const { members } = this.#cluster;
    const first = this.#prng.below(members.length);
    const victims = [...members, ...members].slice(first, first + 1 + (round % members.length));
    const isKill = round > this.#options.rounds;
    this.#options.log(`round ${round}`);
    await this.#underLoad(round, async () => {
      await Promise.all(
        victims.map((member) => (isKill ? this.#killDuringRepair(member, victims.length) : this.#damage(member))),
      );
      if (!isKill) for (const member of members) await this.#countRepairs(member, victims.includes(member));
      await Promise.all(members.map((member) => member.stop('SIGKILL')));
    });
    const logOffsets = new Map(members.map((member) => [member, statSync(member.logFile).size]));
    for (const member of members) member.start();
    await this.#cluster.ready(60_000);
    for (const [member, offset] of logOffsets) {
      const log = readFileSync(member.logFile).subarray(offset).toString();
      // A snapshot from a peer would hide a failed repair.
      if (!isKill && log.includes('is lost')) throw new Error(`${member.name} started with damage:\n${log}`);
      await this.#verify(member);
    }
    this.report.acknowledged = this.#acknowledged.length;
  }

  async #underLoad(round: number, work: () => Promise<void>): Promise<void> {
    const client = createEtcd3Client(this.#cluster.endpoints);
    const put = async (key: string): Promise<void> => {
      await client.put(key).value(key);
      this.#acknowledged.push(key);
    };
    let isOver = false;
    try {
      await withRetries(() => put(`key/${round}`));
      void (async () => {
        for (let n = 0; !isOver; n++) await Promise.allSettled([put(`key/${round}/${n}`), sleep(20)]);
      })();
      await work();
    } finally {
      isOver = true;
      client.close();
    }
  }

  async #damage(member: MemberProcess): Promise<void> {
    const name = await damageRandomFile(member, this.#prng, this.#options.log);
    this.report.damagedFiles++;
    if (isTable(name)) this.report.damagedTables++;
    try {
      await untilScrubbed(member);
    } catch (error) {
      const exit = String(member.exits.at(-1));
      if (member.running || !isTable(name) || !tableCrashSignals.includes(exit)) throw error;
      this.#options.log(`  ${member.name}: ended with ${exit}, and must recover at its next start`);
      this.report.tableCrashes++;
      member.start();
      await waitUntilAllReady([member], 60_000);
      await untilScrubbed(member);
    }
  }

  async #countRepairs(member: MemberProcess, isVictim: boolean): Promise<void> {
    let repairs = -1;
    await waitFor(member, 'it served its metrics', async () => {
      repairs = (await metric(member, 'leasehold_disk_repairs_total')) ?? -1;
      return repairs >= 0;
    });
    this.report.repairs += repairs;
    // Damage to unused bytes needs no repair.
    if (repairs !== Number(isVictim)) this.#options.log(`  ${member.name}: ${repairs} repairs`);
  }

  /**
   * Kills a member at a random step of a repair. The damage must be one that the cluster can restart with: a missing
   * OWNER file requires a snapshot from a peer, so it is used only for a single victim.
   */
  async #killDuringRepair(member: MemberProcess, victimCount: number): Promise<void> {
    const [current, next] = [await readGeneration(member), await readGeneration(member, 1)];
    const step = this.#prng.pick([
      next.directory,
      join(next.backend, 'OWNER'),
      next.log,
      join(next.log, '000000000001.wal'),
    ]);
    rmSync(join(current.backend, victimCount === 1 ? 'OWNER' : 'LOCK'));
    await waitFor(member, 'its repair', () => existsSync(step), 2);
    await sleep(this.#prng.below(30));
    await member.stop('SIGKILL');
    if (existsSync(current.directory)) this.report.interruptedRepairs++;
    this.#options.log(`  ${member.name}: killed ${existsSync(current.directory) ? 'during' : 'after'} its repair`);
  }

  async #verify(member: MemberProcess): Promise<void> {
    const client = createEtcd3Client([member.endpoint]);
    const stored = await withRetries(() => client.getAll().prefix('key/').strings()).finally(() => client.close());
    const lost = this.#acknowledged.filter((key) => stored[key] !== key);
    if (lost.length > 0) throw new Error(`${member.name} lacks ${lost.length} acknowledged writes, such as ${lost[0]}`);
  }
}
