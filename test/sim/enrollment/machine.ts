/**
 * A machine that runs one member from a cluster file. The newcomer, the node and the responses to inquiries are
 * real. The data directory is a model of `server/enrollment/data-dir.ts`, with a possible crash after each step.
 */

import { Prng } from '../../../src/base/prng.ts';
import type { Inquiry, Report } from '../../../src/core/node/enrollment/inquiry.ts';
import { type Enrollment, Newcomer } from '../../../src/core/node/enrollment/newcomer.ts';
import { decodeMembership, encodeMembership, type Membership } from '../../../src/core/raft/confchange/membership.ts';
import type { MemberId } from '../../../src/core/raft/entry.ts';
import { enroll } from '../../../src/server/enrollment/enroll.ts';
import { announcePeerUrls, answerInquiry } from '../../../src/server/enrollment/enrolled-member.ts';
import { Host } from '../../../src/testing/host.ts';
import { TestMember } from '../../../src/testing/member.ts';
import { must } from './must.ts';
import type { World } from './world.ts';

export interface SimFile {
  readonly listed: ReadonlyMap<string, string>;
  readonly foundUntilMs: number;
}

export class Machine {
  readonly world: World;
  readonly name: string;
  /** Distinguishes machines that have the same name. */
  readonly label: string;
  readonly host: Host;
  readonly prng: Prng;
  file: SimFile;
  /** False for a second machine with a member's name and file, which the listed address does not lead to. */
  hasAddress = true;
  /** Where the process listens, and the addresses in the file that it started with. */
  url = '';
  hints: ReadonlyMap<string, string> = new Map();
  phase: 'down' | 'enrolling' | 'starting' | 'running' = 'down';
  /** Whether its client ports are open. */
  serves = false;
  /** The data directory. */
  data: TestMember | undefined;
  isUnusable = false;
  /** Whether it recognizes its directory as a copy. That ends once it has seen a wait begin. */
  isCopy = false;
  foundingId: MemberId | undefined;
  /** The ID that the current or last newcomer claims. */
  claimedId: MemberId | undefined;
  /** Counts the processes, so that the work of an earlier one is dropped. */
  process = 0;
  #newcomer: Newcomer | undefined;
  #decoded: { readonly bytes: Uint8Array; readonly membership: Membership } | undefined;

  constructor(world: World, name: string, label: string, file: SimFile) {
    [this.world, this.name, this.label] = [world, name, label];
    this.file = file;
    this.prng = new Prng(world.seed, `machine ${label}`);
    this.host = new Host(label, world.timeline, this.prng, 1, 0);
    this.host.stop();
  }

  get node() {
    return this.phase === 'running' ? this.data?.node : undefined;
  }

  /** The newest member list that it has applied, or that it joined with. */
  get membership(): Membership {
    const applied = this.node?.machine.configuration;
    const bytes = applied?.length ? applied : must(this.data).plan.membership;
    if (this.#decoded?.bytes !== bytes) {
      const [own, first] = [must(decodeMembership(bytes)), must(decodeMembership(must(this.data).plan.membership))];
      this.#decoded = { bytes, membership: (own.change?.number ?? 1) >= (first.change?.number ?? 1) ? own : first };
    }
    return this.#decoded.membership;
  }

  start(): void {
    if (this.phase !== 'down') return;
    this.hints = this.file.listed;
    this.url = this.file.listed.get(this.name) as string;
    this.host.start();
    if (this.data === undefined || this.isUnusable) this.#enroll().catch((error) => this.world.driver.fail(error));
    else this.#boot();
  }

  crash(): void {
    if (this.phase === 'down') return;
    if (this.node !== undefined) this.world.onStopped(this);
    this.data?.kill();
    this.host.stop();
    this.process++;
    this.serves = false;
    this.#enter('down');
  }

  restart(afterMs: number): void {
    this.crash();
    const { process } = this;
    this.world.timeline.after(afterMs, () => this.process === process && this.start());
  }

  /** The machine must be down. */
  wipe(): void {
    [this.data, this.foundingId, this.isUnusable] = [undefined, undefined, false];
  }

  /** A running member rereads its file. */
  listedUrl(name: string): string | undefined {
    return this.world.rivalUrls.get(name) ?? this.file.listed.get(name);
  }

  onDialed(url: string): void {
    if (this.phase === 'enrolling') must(this.#newcomer).onDialed(url);
  }

  /** Resolves with undefined if the process ends first. */
  async answer(inquiry: Inquiry): Promise<Report | undefined> {
    const { world, process, node } = this;
    if (this.phase === 'starting') return { state: 'starting', name: this.name, id: this.data?.id ?? 1n };
    if (node === undefined) {
      const report = this.#newcomer?.report(inquiry);
      return this.process === process ? report : undefined;
    }
    const isConnected = (id: MemberId) => world.isLinked(this, world.findRunning(id));
    const listedUrl = (name: string) => this.listedUrl(name);
    const ask = (url: string, question: Inquiry) => world.ask(this, url, question);
    return await answerInquiry({ node, member: must(this.data?.local), isConnected, ask, listedUrl }, inquiry);
  }

  async #enroll(): Promise<void> {
    const { world, host, name, url, file } = this;
    this.#enter('enrolling');
    const newcomer = new Newcomer({
      name,
      url,
      ...file,
      wallMs: () => host.wallMs(),
      monotonicMs: () => host.monotonicMs(),
      hasData: this.data !== undefined,
      foundingId: this.foundingId,
      newId: () => this.prng.uint64() | 1n,
      saveFoundingId: (id) => {
        this.foundingId = id;
        this.#mayCrash('after saving a founding ID');
      },
    });
    this.#newcomer = newcomer;
    this.claimedId = newcomer.inquiry.id;
    const enrollment = await enroll(newcomer, {
      ask: (to, inquiry) => world.ask(this, to, inquiry),
      sleep: (ms) => this.#sleep(ms),
      onWaiting: (text) => world.trace?.(`${this.label}: ${text}`),
    });
    if (enrollment === 'removed') {
      world.count('refused names');
      this.crash();
    } else await this.#createMember(enrollment);
  }

  async #createMember(enrollment: Enrollment): Promise<void> {
    const { world, label } = this;
    const { clusterId, memberId } = enrollment;
    world.checks.onEnrolled(this, enrollment);
    await this.#sleep(this.prng.below(30));
    if (this.#mayCrash('after its admission')) return;
    [this.data, this.isUnusable] = [undefined, false];
    if (this.#mayCrash('after setting its data aside')) return;
    this.data = this.createDirectory(enrollment);
    world.trace?.(`${label} is member ${memberId.toString(16)} of cluster ${clusterId.toString(16)}`);
    this.host.start();
    if (!this.#mayCrash('after creating its member')) this.#boot();
  }

  createDirectory({ clusterId, memberId, membership }: Omit<Enrollment, 'type'>): TestMember {
    const { world, name, host } = this;
    const plan = { clusterId, memberId, membership: encodeMembership(membership), name, endpoint: `${name}:2379` };
    const onBug = (error: unknown) => world.driver.fail(error);
    const isCopy = () => this.isCopy && this.node?.machine.scalars.get('recoveryRevision') === 0;
    const revisions = { startsAtClock: true, isCopy };
    const nodeOptions = { hasClusterFile: true, logTrailingEntriesMax: world.seed % 2n === 0n ? 5 : 500, revisions };
    return new TestMember(plan, host, { seed: world.seed ^ memberId, nodeOptions, peers: world, onBug });
  }

  #boot(): void {
    this.foundingId = undefined;
    this.#enter('starting');
    this.host.after(this.prng.below(400), () => {
      must(this.data).start();
      this.#enter('running');
      this.host.after(this.prng.below(600), () => this.#mayCrash('soon after its start'));
      this.#serve().catch((error) => this.world.driver.fail(error));
    });
  }

  async #serve(): Promise<void> {
    const { process } = this;
    this.serves = true;
    await announcePeerUrls(must(this.data?.local), [this.url], () => this.process !== process);
  }

  /** Never resolves if the process ends first. */
  #sleep(ms: number): Promise<void> {
    return new Promise((resolve) => this.host.after(ms, resolve));
  }

  #mayCrash(step: string): boolean {
    if (!this.prng.chance(this.world.crashChance)) return false;
    this.world.count(`crashes ${step}`);
    this.world.trace?.(`${this.label} crashes ${step}`);
    this.restart(this.prng.below(1_000));
    return true;
  }

  #enter(phase: Machine['phase']): void {
    this.phase = phase;
    this.world.onChange();
  }
}
