/**
 * A booted member: node, ports, client port, and its stop. An orderly stop hands leadership over, lets calls end, and exits with 0 within
 * five seconds. A failed disk or a bug exits at once, even during a stop, and the log replays.
 * An orderly stop begins only when the data directory needs no repair (S10).
 */
import { setImmediate as nextTurn } from 'node:timers/promises';
import type { BootedContent, BootedRest } from '../disk/boot.ts';
import type { ClientPortOptions } from '../gateway/client-port.ts';
import type { Input } from '../node/input.ts';
import { tellMembers } from '../node/joining.ts';
import { Node } from '../node/node.ts';
import { observeAlarms } from '../ops/alarm-metrics.ts';
import type { MemberConfig } from '../ops/config.ts';
import { endAtOnce } from '../ops/end-process.ts';
import type { Log } from '../ops/log.ts';
import { Metrics } from '../ops/metrics.ts';
import type { RecentLines } from '../ops/recent-lines.ts';
import { SlowCalls } from '../ops/slow-calls.ts';
import { Logins } from '../services/auth/logins.ts';
import { ownReport } from '../services/look.ts';
import { decodeMembership, listNumberOf } from '../store/membership.ts';
import { readTurns } from '../wire/read-turns.ts';
import { appliedNews } from './applied-news.ts';
import { autoCompactor } from './auto-compactor.ts';
import { CatchingUp } from './catching-up.ts';
import { type Listening, listenersOf, openAll, prepareListeners } from './client-ports.ts';
import { DiskIntegrity } from './disk-integrity.ts';
import type { Doors } from './doors.ts';
import { Ending } from './ending.ts';
import { handOver } from './hand-over.ts';
import { HealthLog } from './health-log.ts';
import { hostPorts } from './host-ports.ts';
import { untilAdded } from './joining.ts';
import { LeaderNews } from './leader-news.ts';
import { lostNews } from './lost-news.ts';
import { MemberNews } from './member-news.ts';
import { NodeMetrics } from './node-metrics.ts';
import { nodeOptionsOf } from './node-options.ts';
import { Pace } from './pace.ts';
import type { PeerPort } from './peer-port.ts';
import { publish } from './publishing.ts';
import { bumpRevision } from './revision-bump.ts';
import { ServedMember } from './served-member.ts';
import { SpaceWatch } from './space-watch.ts';
import { TurnLoop } from './turn-loop.ts';
import { Upkeep } from './upkeep.ts';

const leaderEveryMs = 100;
const totalsEveryMs = 5_000;
const drainMsMax = 1_000;

export interface RunningMemberParts {
  readonly config: MemberConfig;
  readonly booted: BootedRest;
  readonly peerPort: PeerPort;
  readonly doors: Doors;
  readonly log: Log;
  readonly recent: RecentLines;
  /** Called once, when the member is published and serves. */
  readonly ready: () => void;
}

export class RunningMember {
  readonly space: SpaceWatch;
  readonly #parts: RunningMemberParts;
  readonly #loop: TurnLoop;
  readonly #node: Node;
  readonly #nodeMetrics: NodeMetrics;
  readonly #member: ServedMember;
  readonly #memberNews: MemberNews;
  readonly #integrity: DiskIntegrity;
  readonly #logins: Logins;
  readonly #portOptions: ClientPortOptions;
  readonly #listeners: Listening[] = [];
  readonly #timers: NodeJS.Timeout[] = [];
  #end: (code: number) => void = () => undefined;
  readonly #ended: Promise<number>;
  #stopping = false;

  constructor(parts: RunningMemberParts, { machine, entries }: BootedContent) {
    this.#parts = parts;
    const { config, booted, peerPort, log } = parts;
    const { clusterId, memberId } = booted.identity;
    const slowCalls = new SlowCalls(config.slowCallMs, log.part('grpc'));
    const metrics = new Metrics({ processMetrics: true, slowCalls });
    const fatal = (error: Error): void => this.#fatal(error);
    const enqueue = (input: Input): void => this.#node.enqueue(input);
    this.#ended = new Promise((resolve) => (this.#end = resolve));
    const options = nodeOptionsOf(config, booted, metrics);
    const catchingUp = new CatchingUp();
    const pace = new Pace(config, log.part('pace'));
    this.#loop = new TurnLoop(options.tickMs, fatal, (node, beganMs) => {
      pace.turned(node.raft.role === 'leader', beganMs);
      readTurns.rightOfWay.turned();
      return catchingUp.restMs(node, beganMs);
    });
    const { disks, knownBoots, hardState, base, needsSnapshot } = booted;
    const { configuration } = booted.membership;
    this.#memberNews = new MemberNews(booted.membership, disks, log);
    this.#node = new Node(
      { ...options, observe: appliedNews(metrics, this.#memberNews, log) },
      {
        machine,
        raft: { hardState, base, entries, configuration, applied: machine.appliedIndex, needsSnapshot },
      },
      hostPorts({
        self: memberId,
        disks,
        peers: peerPort.peers,
        metrics,
        log: log.part('peer'),
        enqueue,
        fatal,
        repair: booted.repair,
        loop: this.#loop,
        measureSpace: () => void this.space.measure(),
      }),
    );
    this.space = new SpaceWatch({ disks, log: log.part('space'), node: this.#node, config });
    this.#integrity = new DiskIntegrity({
      booted,
      node: this.#node,
      peers: peerPort.peers,
      log: log.part('disk'),
      scrubIntervalMs: config.scrubIntervalMs,
    });
    metrics.disk.observeIntegrity(() => this.#integrity.figures());
    this.#nodeMetrics = new NodeMetrics(this.#node, pace, () => this.space.figures());
    this.#every(totalsEveryMs, () => metrics.noteTotals());
    metrics.observeNode(() => this.#nodeMetrics.read());
    observeAlarms(metrics.registry, memberId, () => this.#member.status().alarms);
    metrics.health.figures = () => this.#nodeMetrics.readHealth();
    metrics.access.observeCertificates(() => parts.doors.endsMs());
    metrics.peers.observe(memberId, () => peerPort.peers.counters());
    peerPort.peers.onRoundTrip = (member, ms) => metrics.peers.roundTrip(member, ms);
    this.#member = new ServedMember(this.#node, {
      name: config.name,
      clusterId,
      maxTxnOps: config.txnOpsMax,
      maxRequestBytes: config.requestBytesMax,
      electionTimeoutMs: config.electionMs,
      requestTimeoutMs: config.requestTimeoutMs,
      diskDamage: () => this.#integrity.repair.status,
      upkeep: new Upkeep(this.#node, { ...booted, integrity: this.#integrity }, log.part('image'), (work) =>
        metrics.disk.defragmenting(work),
      ),
      onUnavailable: () => this.#nodeMetrics.proposalsFailed++,
      recentLines: () => parts.recent.lines,
      reportOf: (id) => peerPort.peers.look(id),
    });
    readTurns.rightOfWay.callsWait = () => this.#node.callsWait;
    this.#every(200, lostNews(this.#member, log.part('lease')));
    const onBug = (error: unknown): void => this.#fatal(error instanceof Error ? error : new Error(String(error)));
    this.#logins = new Logins(this.#member, { ...config, tokenKeys: parts.doors.tokenKeys });
    this.#every(this.#logins.syncIntervalMs, () => void this.#logins.syncTokenActivity());
    this.#portOptions = {
      member: this.#member,
      metrics,
      log: log.part('client'),
      onBug,
      streamsPerConnection: config.streamsMax,
      progressIntervalMs: config.watchProgressMs,
      logins: this.#logins,
    };
    peerPort.start(
      { ...booted, machine },
      {
        disks,
        knownBoots,
        fresh: () => options.isNew === true && this.#node.raft.commit <= 1,
        membersForJoiner: () => new Promise((resolve) => tellMembers(this.#node, config.electionMs, resolve)),
        listNumber: () =>
          Math.max(listNumberOf(decodeMembership(this.#node.machine.configuration)), listNumberOf(booted.membership)),
        report: () => ownReport(this.#member, metrics, this.#logins.tokenActivity(), this.#integrity.reportErrors),
        removed: () => {
          if (!this.#stopping) log.warn(`this member was removed from its cluster; its data stay in ${config.dataDir}`);
          this.#member.isRemoved = true;
          this.#beginStop();
        },
        enqueue: (input) => {
          catchingUp.heard(input);
          enqueue(input);
        },
        fatal,
      },
    );
  }

  /** Serves until `signal` tells it to stop. Resolves with the exit code. */
  async run(signal: AbortSignal): Promise<number> {
    const stop = (): void => this.#beginStop();
    this.#loop.start(this.#node);
    try {
      const { config, log, peerPort, booted, doors } = this.#parts;
      // Code that runs for the first time is slow, and the first measurement has V8 collect what a load has left: each gets a turn.
      await prepareListeners(this.#portOptions);
      this.#listeners.push(...listenersOf(config, this.#portOptions, doors.clients));
      await nextTurn();
      await this.space.measure();
      this.#hurryIfAlone();
      this.#integrity.scrubber.start();
      this.#every(this.space.everyMs, () => void this.space.measure());
      const news = new LeaderNews(this.#node.raft, this.#nodeMetrics, log, this.#memberNews, peerPort.peers);
      const healthLog = new HealthLog(log.part('health'), this.#member);
      this.#every(leaderEveryMs, () => {
        news.look();
        healthLog.update(performance.now());
      });
      const isStopping = (): boolean => signal.aborted || this.#stopping;
      await untilAdded(booted, this.#node, isStopping);
      await bumpRevision(config, this.#member, log, isStopping);
      if (signal.aborted) stop();
      if (this.#stopping) return await this.#ended;
      const clientUrls = await this.#listen();
      if (signal.aborted) stop();
      else signal.addEventListener('abort', stop);
      const compactor = autoCompactor(config.autoCompaction, this.#member, log.part('compaction'), () =>
        performance.now(),
      );
      if (compactor !== undefined) this.#every(compactor.everyMs, () => void compactor.step());
      const told = { ...config, advertiseClientUrls: clientUrls };
      const publication = { config: told, self: this.#node.raft.id, member: this.#member, log };
      void publish(publication, () => this.#stopping).then((known) => known && this.#ready());
      return await this.#ended;
    } finally {
      signal.removeEventListener('abort', stop);
      for (const timer of this.#timers) clearInterval(timer);
      this.#loop.stop();
      await Promise.all(this.#listeners.map(({ listener }) => listener.close(0)));
    }
  }

  /** The only voter elects itself at Raft's first tick, and has nobody to listen for until then. */
  #hurryIfAlone(): void {
    const { raft, options } = this.#node;
    if (raft.configuration.voters.some((id) => id !== raft.id)) return;
    for (let ticks = 0; ticks < options.ticksPerRaftTick; ticks++) this.#node.enqueue({ type: 'tick' });
  }

  /** Returns the client URLs to advertise. */
  async #listen(): Promise<readonly string[]> {
    const { config, log, booted } = this.#parts;
    const clientUrls = await openAll(this.#listeners, config, log);
    const { boot, memberId, clusterId } = booted.identity;
    const { appliedIndex: applied } = this.#node.machine;
    log.info('started', { name: config.name, member: memberId, cluster: clusterId, boot, applied });
    return clientUrls;
  }

  #ready(): void {
    this.#member.isPublished = true;
    if (this.#parts.booted.foundDamage) void this.#parts.peerPort.peers.reportDiskDamage();
    void this.#logins.syncTokenActivity();
    // etcd's words, which scripts wait for.
    this.#parts.log.info('ready to serve client requests');
    this.#parts.ready();
  }

  #every(periodMs: number, step: () => void): void {
    this.#timers.push(setInterval(step, periodMs));
  }

  /** Begins an orderly stop, once. */
  #beginStop(): void {
    if (this.#stopping) return;
    this.#stopping = true;
    this.#stop().then(
      () => this.#end(0),
      (error: unknown) => {
        this.#parts.log.error('stopping failed', { error });
        this.#end(1);
      },
    );
  }

  /** Hands leadership over first, then closes the listeners, then answers pending calls. */
  async #stop(): Promise<void> {
    const { log, booted, peerPort } = this.#parts;
    log.info('stopping');
    await this.#integrity.untilSafeToStop(this.#member);
    const ending = new Ending(log);
    await ending.waitFor('another member to lead', handOver(this.#node, this.#member, log));
    const drained = Promise.all(this.#listeners.map(({ listener }) => listener.close(drainMsMax)));
    await new Promise((resolve) => setTimeout(resolve, 20));
    this.#node.enqueue({ type: 'stop' });
    await ending.waitFor('the calls of clients', drained);
    this.#listeners.length = 0;
    // The last requests and writes may have found damage.
    if (booted.repair.damage !== undefined) await ending.withoutDeadline(this.#integrity.untilSafeToStop(this.#member));
    const idle = this.#integrity.stop();
    this.#loop.stop();
    await ending.waitFor('the other members', peerPort.peers.close());
    await ending.waitFor(
      'the disk of --data-dir',
      idle.then(() => booted.disks.close()),
    );
    log.info('stopped');
  }

  /** Exits at once, even during an orderly stop. No further ack is sent, so nothing unacknowledged counts as done (S4). */
  #fatal(error: Error): void {
    this.#parts.log.fatal('stopping at once', { error, stack: error.stack });
    endAtOnce(1, this.#parts.log, `leasehold: ${error.message}`);
  }
}
