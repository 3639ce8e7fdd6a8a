/** A large state: the members' memory, their pauses in all that concerns the whole state, and their start after SIGKILL. */
import { readdirSync, readFileSync, rmSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import type { ProcessCluster } from '../../cluster/cluster.ts';
import type { MemberProcess } from '../../cluster/member-process.ts';
import { ask, askLong, mustAsk } from './load/ask.ts';
import { Connection } from './load/connection.ts';
import { fill, keyAt } from './load/fill.ts';
import { countOf, largePaths, largeRequests, spanOf } from './load/large-messages.ts';
import { framed, paths, requests, revisionOf } from './load/messages.ts';
import { onMetered, type TurnMeter } from './meter/metered.ts';
import { clockMs } from './meter/turns.ts';
import { anonymousMib, stolenSeconds } from './process-stats.ts';
import { progress, type Row } from './row.ts';

export interface SizeOptions {
  readonly members: number;
  readonly keys: number;
  readonly valueBytes: number;
}

const prefix = 'size/keys/';
const connectionCount = 4;
const overwrittenShare = 0.1;
const lookMs = 20;
const serveMsMax = 600_000;
/** The notes of a start go on for so long, over the work that a member puts off until it serves. */
const afterStartMs = 500;
const residentTimesMax = 1.5;
const pauseMsMax = 20;
const startMbPerSecondMin = 500;

export async function size(options: SizeOptions, found: (row: Row) => void): Promise<void> {
  const { members, keys, valueBytes } = options;
  const contentMb = (keys * (keyAt(prefix, 0).length + valueBytes)) / 1e6;
  const stolenBefore = stolenSeconds();
  const figures = await onMetered({ members, starts: true, flags: ['--quota-backend-bytes=-1'] }, (cluster, meter) =>
    new Trial(cluster, meter, options).run(),
  );
  // The old values of overwritten keys are content too.
  const { residentMb_overwritten: overwrittenMb = 0, ...others } = figures;
  const most = (name: string): number =>
    Math.max(...Object.entries(others).flatMap(([each, value]) => (each.startsWith(name) ? [value] : [])));
  const [resident, pauseMs, rate] = [
    Math.max(most('residentMb'), overwrittenMb / (1 + overwrittenShare)) / contentMb,
    most('pauseMs'),
    contentMb / most('seconds_start'),
  ];
  found({
    road: `size: ${keys.toLocaleString('en')} values of ${valueBytes} B, ${members} ${members === 1 ? 'member' : 'members'}`,
    figures: { contentMb, ...figures, cpuSecondsStolen: stolenSeconds() - stolenBefore },
    checks: [
      {
        name: `memory is at most ${residentTimesMax} times the content`,
        ok: resident <= residentTimesMax,
        seen: resident,
      },
      { name: `no turn takes more than ${pauseMsMax} ms of CPU`, ok: pauseMs <= pauseMsMax, seen: pauseMs },
      { name: `a start loads ${startMbPerSecondMin} MB a second`, ok: rate >= startMbPerSecondMin, seen: rate },
    ],
  });
}

class Trial {
  readonly #cluster: ProcessCluster;
  readonly #meter: TurnMeter;
  readonly #options: SizeOptions;
  readonly #figures: Record<string, number> = {};

  constructor(cluster: ProcessCluster, meter: TurnMeter, options: SizeOptions) {
    this.#cluster = cluster;
    this.#meter = meter;
    this.#options = options;
  }

  async run(): Promise<Readonly<Record<string, number>>> {
    const { members } = this.#cluster;
    const { keys } = this.#options;
    await this.#endStartNotes('empty_start', members);
    await this.#noted('fill', members, () => this.#put(keys, 'v'));
    this.#noteMemory('filled');
    await this.#noted('backup', members, () => this.#onLeader(backUp));

    const killed = await this.#cluster.leader();
    const others = members.filter((member) => member !== killed);
    if (others.length === 0) await killed.stop('SIGKILL');
    else await this.#noted('promotion', others, () => killed.stop('SIGKILL').then(() => this.#serves(others)));
    await this.#start('start', killed);
    this.#noteMemory('started');

    // The member builds its hash table meanwhile.
    await this.#noted('overwrite', members, () => this.#put(Math.ceil(keys * overwrittenShare), 'w'));
    this.#noteMemory('overwritten');
    await this.#noted('compaction', members, () => this.#onLeader(compact));
    if (others.length > 0) await this.#replaceImage(killed);
    return this.#figures;
  }

  /** A member that has lost its image gets the leader's. */
  async #replaceImage(member: MemberProcess): Promise<void> {
    await member.stop('SIGKILL');
    const home = join(member.dataDir, 'member');
    for (const name of readdirSync(home).filter((each) => each.startsWith('gen-')))
      rmSync(join(home, name, 'image'), { recursive: true, force: true });
    const others = this.#cluster.members.filter((each) => each !== member);
    await this.#noted('snapshot_sent', others, () => this.#start('snapshot_taken', member));
    this.#noteMemory('installed');
  }

  /** Notes the time until the member serves, and its longest turn since its first one. */
  async #start(name: string, member: MemberProcess): Promise<void> {
    await this.#timed(name, async () => {
      await startUntilListening(member);
      await this.#serves([member]);
    });
    await this.#endStartNotes(name, [member]);
  }

  async #endStartNotes(name: string, members: readonly MemberProcess[]): Promise<void> {
    await pause(afterStartMs);
    await this.#endNotes(name, members);
  }

  #put(keys: number, text: string): Promise<void> {
    const { valueBytes } = this.#options;
    return this.#onLeader((...connections) => fill(connections, { prefix, keys, valueBytes, text }));
  }

  /** Resolves when each of them counts all keys in a linearizable read. */
  async #serves(members: readonly MemberProcess[]): Promise<void> {
    const endMs = performance.now() + serveMsMax;
    for (const member of members) {
      while ((await keysOf(member)) !== this.#options.keys) {
        if (!member.running || performance.now() > endMs)
          throw new Error(`${member.name} does not serve all keys:\n${member.logTail()}`);
        await pause(lookMs);
      }
    }
  }

  /** Notes the time of some work, and the longest turn of these members in it: CPU time, garbage collection included. */
  async #noted(name: string, members: readonly MemberProcess[], work: () => Promise<void>): Promise<void> {
    this.#meter.begin(members);
    // The meter's own start is a long turn.
    await pause(10 * lookMs);
    const fromMs = clockMs();
    await this.#timed(name, work);
    await this.#endNotes(name, members, fromMs);
  }

  async #endNotes(name: string, members: readonly MemberProcess[], sinceMs?: number): Promise<void> {
    const turns = (await this.#meter.end(members, sinceMs)).flat();
    this.#figures[`pauseMs_${name}`] = turns.reduce((most, turn) => Math.max(most, turn.stepMs + turn.garbageMs), 0);
  }

  async #timed(name: string, work: () => Promise<void>): Promise<void> {
    progress(name);
    const fromMs = performance.now();
    await work();
    this.#figures[`seconds_${name}`] = (performance.now() - fromMs) / 1_000;
  }

  #noteMemory(when: string): void {
    const mib = Math.max(...this.#cluster.members.map(({ pid }) => anonymousMib(pid)));
    this.#figures[`residentMb_${when}`] = (mib * 2 ** 20) / 1e6;
  }

  async #onLeader(work: (...connections: [Connection, ...Connection[]]) => Promise<void>): Promise<void> {
    const { endpoint } = await this.#cluster.leader();
    const [first, others] = [
      new Connection(endpoint),
      Array.from({ length: connectionCount - 1 }, () => new Connection(endpoint)),
    ];
    try {
      await Promise.all([first, ...others].map(({ ready }) => ready));
      await work(first, ...others);
    } finally {
      for (const connection of [first, ...others]) connection.close();
    }
  }
}

/** Looks into its log: connections that are refused would take a twentieth of a core from the load. */
async function startUntilListening(member: MemberProcess): Promise<void> {
  const [from, endMs] = [statSync(member.logFile).size, performance.now() + serveMsMax];
  member.start();
  while (member.running && performance.now() < endMs && !readFileSync(member.logFile).includes('"msg":"serving"', from))
    await pause(lookMs);
}

async function backUp(connection: Connection): Promise<void> {
  const { code, text } = await askLong(connection, largePaths.snapshot, framed());
  if (code !== 0) throw new Error(`the backup fails: ${code} ${text}`);
}

async function compact(connection: Connection): Promise<void> {
  const newest = revisionOf(await mustAsk(connection, paths.range, requests.range(Buffer.from(prefix), false)));
  await mustAsk(connection, largePaths.compact, largeRequests.compact(newest));
}

/** Undefined if the member does not answer. */
async function keysOf({ endpoint }: MemberProcess): Promise<number | undefined> {
  const connection = new Connection(endpoint);
  try {
    await connection.ready;
    const { code, message } = await ask(connection, paths.range, largeRequests.count(spanOf(prefix)));
    return code === 0 ? countOf(message) : undefined;
  } catch {
    return undefined;
  } finally {
    connection.close();
  }
}
