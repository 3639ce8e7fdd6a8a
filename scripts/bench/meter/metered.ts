/** Members that note the long turns of their event loops (`turn-meter.mjs`), and the reading of their notes. */
import { existsSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { type ClusterSettings, ProcessCluster } from '../../../cluster/cluster.ts';
import type { MemberProcess } from '../../../cluster/member-process.ts';
import { whileRunning } from '../while-running.ts';
import { hottest } from './profile.ts';
import { longest, type Turn, turnsOf } from './turns.ts';

const meter = new URL('turn-meter.mjs', import.meta.url).href;
const meteredMember = fileURLToPath(new URL('metered-member.mjs', import.meta.url));
/** Members that are profiled load their modules one by one. */
const startMsMax = 60_000;
const lookMs = 100;
const looksMax = 300;

interface MeterSettings extends ClusterSettings {
  /** Members also write CPU profiles. */
  readonly profile?: boolean;
  /** Each start of a member begins its notes. Not with `profile`. */
  readonly starts?: boolean;
}

type TurnsByMember = readonly (readonly Turn[])[];

/** Starts members, and stops them after the work, also on Ctrl-C. */
export async function onMetered<T>(
  { profile = false, starts = false, ...settings }: MeterSettings,
  work: (cluster: ProcessCluster, meter: TurnMeter) => Promise<T>,
): Promise<T> {
  const folder = mkdtempSync(join(tmpdir(), 'leasehold-turns-'));
  process.env['BENCH_TURNS'] = folder;
  process.env['BENCH_STARTS'] = String(starts);
  // Node reads the meter with libuv's threads, before the member can set their number.
  process.env['UV_THREADPOOL_SIZE'] ||= '8';
  const begin = async () => {
    const cluster = await ProcessCluster.start({
      ...settings,
      proxied: false,
      // A profile names the modules, whose functions are compiled in the step that first calls them.
      ...(profile
        ? { strange: { BENCH_PROFILE: '1', NODE_OPTIONS: `--import=${meter}` } }
        : { program: meteredMember }),
    });
    const stop = async (): Promise<void> => {
      await cluster.stop();
      rmSync(folder, { recursive: true, force: true });
    };
    return { cluster, stop };
  };
  return whileRunning([begin], async ({ cluster }) => {
    await cluster.ready(startMsMax);
    return work(cluster, new TurnMeter(folder, profile));
  });
}

export class TurnMeter {
  readonly #folder: string;
  readonly #profile: boolean;

  constructor(folder: string, profile: boolean) {
    this.#folder = folder;
    this.#profile = profile;
  }

  /** The function returned is `end` for these members. */
  begin(members: readonly MemberProcess[]): (sinceMs: number) => Promise<TurnsByMember> {
    for (const member of members) member.signal('SIGUSR2');
    return (sinceMs) => this.end(members, sinceMs);
  }

  /** Ends the notes, and gives the turns that ended after `sinceMs`. */
  async end(members: readonly MemberProcess[], sinceMs = 0): Promise<TurnsByMember> {
    for (const member of members) member.signal('SIGUSR2');
    return (await this.#notesOf(members, 'turns')).map((text) => turnsOf(text, sinceMs));
  }

  /** Names the functions of the longest step of all members; none without profiles. */
  async functionsOf(
    members: readonly MemberProcess[],
    worst: readonly (Turn | undefined)[],
  ): Promise<readonly string[]> {
    if (!this.#profile) return [];
    const at = worst.indexOf(longest(worst.filter((turn) => turn !== undefined)));
    const profiles = await this.#notesOf(members, 'cpuprofile');
    const [profile, turn] = [profiles[at], worst[at]];
    return profile === undefined || turn === undefined ? [] : hottest(profile, turn);
  }

  /** Waits for the files that the members write, and removes them. */
  async #notesOf(members: readonly MemberProcess[], kind: string): Promise<readonly string[]> {
    const files = members.map(({ pid }) => `${this.#folder}/${pid}.${kind}`);
    for (let looks = 0; !files.every(existsSync); looks++) {
      if (looks === looksMax) throw new Error(`a member does not write its ${kind}`);
      await pause(lookMs);
    }
    const texts = files.map((file) => readFileSync(file, 'latin1'));
    for (const file of files) rmSync(file);
    return texts;
  }
}
