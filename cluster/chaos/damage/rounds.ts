/** Damages the files of running members under load, restarts all members, and checks that each has every acknowledged write. S10, S11. */
import { existsSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { Prng } from '../../../src/base/prng.ts';
import { isNotFoundError } from '../../../src/storage/fs/errors.ts';
import { ProcessCluster } from '../../launcher/cluster.ts';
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
  repairs: number;
  /** Kills that left two generations on disk. */
  interruptedRepairs: number;
}

/** Rejects if a member exits, cannot start, or lacks a write. */
export async function runDamage(options: DamageOptions): Promise<DamageReport> {
  const cluster = await ProcessCluster.start({ proxied: false, flags: ['--scrub-interval=500ms'] });
  try {
    await cluster.ready(60_000);
    const run = new DamageRun(cluster, options);
    for (let round = 1; round <= options.rounds + options.kills; round++) await run.round(round);
    return run.report;
  } finally {
    await cluster.stop();
  }
}

/** Damages a random data file of a running member, and waits until the member has scrubbed its files and repaired them. */
export async function damageAndAwaitRepair(
  member: MemberProcess,
  prng: Prng,
  log: (line: string) => void,
): Promise<void> {
  await waitFor(member, 'a file was damaged', () => {
    try {
      // Lock files and LevelDB's diagnostic log hold no data.
      const name = prng.pick(listFiles(member.dataDir).filter((each) => !/LOCK|LOG/.test(each)));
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
  await untilScrubbed(member);
}

class DamageRun {
  readonly report: DamageReport = { acknowledged: 0, damagedFiles: 0, repairs: 0, interruptedRepairs: 0 };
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
    this.#options.log(`round ${round}`);
    await this.#underLoad(round, async () => {
      const isKill = round > this.#options.rounds;
      await Promise.all(
        victims.map((member) => (isKill ? this.#killDuringRepair(member, victims.length) : this.#damage(member))),
      );
      if (!isKill) for (const member of members) await this.#countRepairs(member, victims.includes(member));
      await Promise.all(members.map((member) => member.stop('SIGKILL')));
    });
    for (const member of members) member.start();
    await this.#cluster.ready(60_000);
    for (const member of members) await this.#verify(member, round > this.#options.rounds);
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
    await damageAndAwaitRepair(member, this.#prng, this.#options.log);
    this.report.damagedFiles++;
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
   * Kills a member at a random step of a repair. The damage must be one that the cluster can restart with: a missing OWNER file requires a
   * snapshot from a peer, so it is used only for a single victim.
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

  async #verify(member: MemberProcess, mayHaveLostBackend: boolean): Promise<void> {
    // A snapshot from a peer would hide a failed repair.
    if (!mayHaveLostBackend && member.logTail(200).includes('is lost'))
      throw new Error(`${member.name} started with damage:\n${member.logTail(200)}`);
    const client = createEtcd3Client([member.endpoint]);
    const stored = await withRetries(() => client.getAll().prefix('key/').strings()).finally(() => client.close());
    const lost = this.#acknowledged.filter((key) => stored[key] !== key);
    if (lost.length > 0) throw new Error(`${member.name} lacks ${lost.length} acknowledged writes, such as ${lost[0]}`);
  }
}
