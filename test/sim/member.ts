/**
 * One member as a process on a host: starts, takes turns, stalls, crashes at chosen points, and the ports that tie its node to
 * the world. What happens on the disks is `disks.ts`'s, on the way to others `network.ts`'s.
 */
import { oldestDataFormat } from '../../src/base/data-format.ts';
import { Prng } from '../../src/base/prng.ts';
import type { Input } from '../../src/node/input.ts';
import { Node } from '../../src/node/node.ts';
import type { PeerMessage } from '../../src/node/peer-message.ts';
import { decodeCommand } from '../../src/state/codec.ts';
import type { Index, MemberId, WriteGroup } from '../../src/store/entry.ts';
import { dataFormatOfEntries } from '../../src/store/membership.ts';
import { asHost, type Host } from './ambient.ts';
import { Clock } from './clock.ts';
import { SimDisks } from './disks.ts';
import type { FaultKind } from './fault-kinds.ts';
import type { DurableLog, Watched } from './observer.ts';
import { dropsLog, memberPorts } from './ports.ts';
import { type ResumeOrder, Standstill } from './standstill.ts';
import { Talk } from './talk.ts';
import { Traps } from './traps.ts';
import { Violation } from './violation.ts';
import type { World } from './world.ts';

export class SimMember implements Watched {
  readonly id: MemberId;
  /** 0-based. */
  readonly index: number;
  readonly name: string;
  readonly world: World;
  readonly clock: Clock;
  readonly disks: SimDisks;
  /** Of this process's own small delays. */
  readonly prng: Prng;
  /** Ids that this member chooses for leases. */
  readonly ids: Prng;
  readonly host: Host;
  readonly traps = new Traps();
  node: Node | undefined;
  /** Starts so far, never used twice. Not IDENTITY's boot, which an older copy of a directory uses again. */
  boot = 0;
  /** By start: what IDENTITY said. */
  readonly bootNumbers: number[] = [0];
  readonly bootTokens: number[] = [0];
  readonly earlierTokens: (readonly bigint[])[] = [[]];
  ruined = false;
  /** It has a directory, now or once; `left`: and was removed. */
  seated: boolean;
  left = false;
  /** Which of `joiningSteps` its first start does not survive. */
  diesJoining: number | undefined;
  /** It runs the release before, which reads data format 1 only. */
  isOld = false;
  /** It is left dead for the liveness phase. */
  staysDown = false;
  /** Its disk is damaged and it has not found out yet, or it waits for another member's image. */
  suspect = false;
  /** Its last write group was damaged, which nobody can tell from a torn one. */
  mayForget = false;
  imageLost = false;
  altered = false;
  /** Its directory is an older copy: it runs until another member tells it. */
  outdated = false;
  readonly talk: Talk;
  /** Replies that the node owes to clients. */
  owed = 0;
  crashes = 0;
  installs = 0;
  /** Images under way to others, of which the node has not been told that they ended. */
  sending = 0;
  /** The image written last, if none was on its way to anybody when it returned: the log behind it is to go. */
  dropsLogBehind: Index | undefined;
  /** In the middle of a turn the process dies: nothing more leaves it. */
  dying = false;
  /** No sync ends before. */
  diskStalledUntilMs = 0;
  /** Syncs take up to this much longer. */
  diskSlowMs = 0;
  /** The time between two steps of the applier; 0: no delay. */
  applyStepMs = 0;
  #steppedMs = 0;
  diskSlowMinMs = 0;
  #arrived: (PeerMessage | Extract<Input, { type: 'linkLost' }>)[] = [];
  readonly #standstill: Standstill;
  #tickDue = false;
  #turnDue = false;
  #alarmSet = false;

  constructor(world: World, index: number, initial: WriteGroup) {
    this.world = world;
    this.index = index;
    this.id = BigInt(index + 1);
    this.name = `n${index + 1}`;
    const { seed, noise, members, voters = members } = world.schedule;
    this.seated = index < voters;
    this.clock = new Clock(new Prng(seed, `clock ${this.name}`), noise);
    this.talk = new Talk(noise);
    this.#standstill = new Standstill(this.clock);
    this.prng = new Prng(seed, `member ${this.name}`);
    this.ids = new Prng(seed, `ids ${this.name}`);
    this.disks = new SimDisks(seed, index, members, initial, noise.segmentBytes);
    this.host = {
      chance: new Prng(seed, `chance ${this.name}`),
      monoMs: () => this.clock.monoMs(world.timeline.nowMs),
      wallMs: () => this.clock.wallMs(world.timeline.nowMs),
      after: (ms, step) => {
        const { boot } = this;
        world.timeline.after(this.clock.worldMsOf(ms), () => {
          if (this.boot === boot && this.node !== undefined) this.post(step);
        });
      },
    };
  }

  get durable(): DurableLog {
    return this.disks.certain;
  }

  get nowMs(): number {
    return this.world.timeline.nowMs;
  }
  get monoMs(): number {
    return this.host.monoMs();
  }

  get up(): boolean {
    return this.node !== undefined;
  }

  /** Its disk is not to be relied on, or is not there. */
  get damaged(): boolean {
    return this.ruined || this.suspect || this.imageLost || this.outdated;
  }

  get paused(): boolean {
    return this.#standstill.stands;
  }

  // ── life and death ───────────────────────────────────────────────────────────────────────────────────────────────────

  /** Starts the process, if it is down and may. What its directory forbids ruins it for good. */
  start(): void {
    if (this.node !== undefined || this.ruined || this.staysDown || !this.seated || this.left) return;
    if (this.disks.gone && !this.world.mayStartEmpty(this)) return;
    const opened = this.disks.open();
    if (opened.type === 'refused') {
      if (!this.suspect)
        throw new Violation('S1', `${this.name} refuses to start, and nothing had damaged its disk: ${opened.why}`);
      this.ruin(opened.why);
      return;
    }
    if (opened.missing !== undefined && !this.mayForget)
      throw new Violation('R13', `${this.name} starts although its log is damaged: ${opened.missing}`);
    if (opened.imageDamage !== undefined && !this.suspect && !this.imageLost)
      throw new Violation(
        'D3',
        `the image of ${this.name}, which nothing damaged, is not believed: ${opened.imageDamage}`,
      );
    this.mayForget = false;
    this.boot++;
    this.bootNumbers.push(opened.boot);
    this.bootTokens.push(this.disks.token);
    this.earlierTokens.push(this.disks.earlierTokens);
    this.suspect = false;
    this.altered = false;
    this.imageLost = opened.raft.needsSnapshot;
    this.owed = 0;
    this.sending = 0;
    this.dropsLogBehind = undefined;
    const { world } = this;
    const { boot } = this;
    const stepping = new Prng(world.schedule.seed, `steps ${this.name} ${boot}`);
    this.node = new Node(
      {
        member: this.id,
        boot: opened.boot,
        isNew: opened.boot === 1 && world.schedule.isNew === true,
        tickMs: world.tickMs,
        ticksPerRaftTick: world.ticksPerRaftTick,
        electionTicks: world.electionTicks,
        seed: new Prng(world.schedule.seed, `node ${this.name} ${boot}`).uint64(),
        quotaBytes: world.quotaBytes,
        logTrailingEntriesMax: world.schedule.noise.logTailEntriesMax,
        appendBytesMax: world.schedule.noise.appendBytesMax,
        // Half of the runs find flips by themselves, the others by comparing.
        ...(world.schedule.seed % 2n === 0n ? { recount: { everyMs: 2_000, versionsMax: 10 } } : {}),
        // Half of the runs apply every command in the smallest steps, and read so too.
        ...((world.schedule.seed >> 1n) % 2n === 0n || world.schedule.faults.some(({ kind }) => kind === 'slowApply')
          ? { steps: { size: 1 + stepping.below(3), perTurn: () => this.#stepsOfTurn(stepping) } }
          : {}),
        // In half of the runs spare followers wait, as they do under more load than is simulated.
        spareBurst: (world.schedule.seed >> 2n) % 2n === 1n ? 0 : undefined,
        observe: (entry, commands) => world.applied(entry, commands, this),
      },
      { raft: opened.raft, machine: opened.machine },
      memberPorts(this, boot),
    );
    world.trace?.(this.index, `starts, boot ${opened.boot}, applied ${opened.machine.appliedIndex}`);
    world.observer.booted(this);
    world.observer.restored(this);
    this.#scheduleTick(boot);
  }

  #stepsOfTurn(stepping: Prng): number {
    if (this.applyStepMs === 0) return 1 + stepping.below(4);
    if (this.nowMs < this.#steppedMs + this.applyStepMs) return 0;
    this.#steppedMs = this.nowMs;
    return 1;
  }

  /** The process and its host go down: what is not synced may be lost. */
  crash(): void {
    if (this.node === undefined) return;
    const { world } = this;
    this.crashes++;
    world.timeline.mix(0x100 + this.index);
    world.trace?.(this.index, 'crashes');
    this.node = undefined;
    this.dying = false;
    this.#arrived = [];
    this.traps.forget();
    this.#standstill.end(this.nowMs);
    this.#turnDue = false;
    this.#tickDue = false;
    this.#alarmSet = false;
    this.disks.crash();
    world.observer.crashed(this);
    world.memberGone(this);
  }

  /** It refuses to run, and will not run again. */
  ruin(why: string): void {
    this.world.trace?.(this.index, `is ruined: ${why}`);
    this.crash();
    this.ruined = true;
  }

  /** It was added: its directory is made, and it may start. */
  sit(book: Uint8Array): void {
    this.seated = true;
    this.disks.join(book);
  }

  /** Its directory vanishes while it is down. Its supervisor starts it as when it joined. */
  loseDirectory(): void {
    this.crash();
    this.seated = false;
    this.disks.join(this.disks.book);
    this.world.seats?.joins(this);
  }

  /** It goes on with another release. */
  runRelease(isOld: boolean, downMs: number): void {
    this.crash();
    this.isOld = isOld;
    this.world.timeline.after(downMs, () => this.start());
  }

  /** It is told that it was removed, and ends for good. */
  leave(): void {
    this.world.trace?.(this.index, 'was removed');
    this.left = true;
    this.world.timeline.after(0, () => this.crash());
  }

  /** Crashes and comes back after `downMs`. */
  restart(downMs: number): void {
    if (this.node === undefined) return;
    this.crash();
    this.world.timeline.after(downMs, () => this.start());
  }

  // ── stalls ───────────────────────────────────────────────────────────────────────────────────────────────────────────

  /** The process stands still for a while. `frozen`: its clock stands still too, as on a suspended machine. */
  pause(durationMs: number, frozen: boolean, order: ResumeOrder = 1): void {
    if (this.node === undefined) return;
    const { timeline } = this.world;
    this.#standstill.begin(timeline.nowMs, durationMs, frozen, order);
    const { boot } = this;
    timeline.after(durationMs, () => {
      if (this.boot === boot && this.#standstill.isOver(timeline.nowMs)) this.resume();
    });
  }

  /** A pause ends. */
  resume(): void {
    if (!this.paused) return;
    const { boot } = this;
    const { held, order } = this.#standstill.end(this.nowMs);
    const ticked = this.#tickDue;
    this.#tickDue = false;
    if (ticked && order !== 2) this.node?.enqueue({ type: 'tick' });
    if ((ticked || this.#turnDue) && order === 0) this.#takeTurn();
    for (const step of held) if (this.node !== undefined && this.boot === boot) step();
    if (this.node === undefined || this.boot !== boot) return;
    if (ticked && order === 2) this.node.enqueue({ type: 'tick' });
    if (this.#turnDue) this.#takeTurn();
    if (ticked) this.#scheduleTick(boot);
  }

  // ── what reaches the process ─────────────────────────────────────────────────────────────────────────────────────────

  /** Something arrives: now, or when a pause is over, or never if it is down. */
  post(step: () => void): void {
    if (this.node === undefined) return;
    if (this.paused) this.#standstill.hold(step);
    else step();
  }

  enqueue(input: Input): void {
    if (this.node === undefined) return;
    if (this.paused) this.#standstill.hold(() => this.enqueue(input));
    else {
      if (input.type === 'linkLost') this.#arrived.push(input);
      this.node.enqueue(input);
    }
  }

  receive(sent: PeerMessage): void {
    const message = this.isOld ? asOld(sent) : sent;
    if (this.node === undefined || message === undefined) return;
    if (this.paused) this.#standstill.hold(() => this.receive(message));
    else {
      this.#arrived.push(message);
      this.node.enqueue({ type: 'message', message });
    }
  }

  /** After `delayMs`, if this start still runs by then. Not held back by pauses: disks go on. */
  later(boot: number, delayMs: number, step: () => void): void {
    this.world.timeline.after(delayMs, () => {
      if (this.node !== undefined && this.boot === boot) step();
    });
  }

  /** The node's wake port. */
  wake(boot: number): void {
    this.later(boot, this.prng.unit() * (this.applyStepMs === 0 ? 0.1 : 10), () => {
      if (this.paused) this.#turnDue = true;
      else this.#takeTurn();
    });
  }

  /** The node's other wake port: by its own clock, as its ticks. */
  wakeIn(boot: number, delayMs: number): void {
    if (this.#alarmSet) return;
    this.#alarmSet = true;
    // Whole milliseconds, as Node's timers: a part of one can be too short to move the clock, and the turn would repeat for ever.
    this.later(boot, this.clock.worldMsOf(Math.max(1, Math.ceil(delayMs))), () => {
      this.#alarmSet = false;
      if (this.paused) this.#turnDue = true;
      else this.#takeTurn();
    });
  }

  #takeTurn(): void {
    const { node, world } = this;
    this.#turnDue = false;
    if (node === undefined || this.spring('crashBeforeTurn')) return;
    if (this.traps.hits('crashInTurn', this.nowMs)) this.dying = true;
    const arrived = this.#arrived;
    if (arrived.length > 0) this.#arrived = [];
    const afters = arrived.map((each) =>
      each.type === 'linkLost' ? world.observer.linkLost(each.member, this) : world.observer.stepping(each, this),
    );
    const { machine } = node;
    asHost(this.host, () => node.turn(this.host.monoMs()));
    if (node.machine !== machine) {
      this.altered = false;
      world.observer.restored(this);
    }
    for (const after of afters) after?.();
    world.observer.turned(this);
    dropsLog(this);
    if (this.dying) {
      this.dying = false;
      this.traps.sprung('crashInTurn');
    } else this.spring('crashAfterTurn');
  }

  #scheduleTick(boot: number): void {
    this.later(boot, this.clock.worldMsOf(this.world.tickMs), () => {
      if (this.paused) {
        this.#tickDue = true;
        return;
      }
      this.talk.ticks(this.name);
      this.node?.enqueue({ type: 'tick' });
      this.#scheduleTick(boot);
    });
  }

  /** At the `nth` event of the kind from now on, within `withinMs`, `sprung` is called. */
  trap(point: FaultKind, nth: number, withinMs: number, sprung: () => void): void {
    if (this.node !== undefined) this.traps.lay(point, nth, this.nowMs + withinMs, sprung);
  }

  /** An event of this kind happens here. */
  spring(point: FaultKind): boolean {
    return this.traps.spring(point, this.nowMs);
  }
}

/** What release 0.1 takes of a message: nothing that changes the member list. */
function asOld(message: PeerMessage): PeerMessage | undefined {
  if (message.type === 'append' && dataFormatOfEntries(message.entries) > oldestDataFormat) return undefined;
  if (message.type !== 'forwardCommands') return message;
  const isOld = (encoded: Uint8Array): boolean => {
    const decoded = decodeCommand(encoded);
    return 'command' in decoded && decoded.command.type !== 'changeMember';
  };
  return { ...message, commands: message.commands.filter(isOld) };
}
