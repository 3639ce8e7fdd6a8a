/**
 * Interprets data-driven Raft scenarios, in which each command is followed by its output. A member's election timeout
 * is 10 ticks plus its id. Disks sync immediately unless held, and messages wait until they are delivered.
 * `Scenario.#commands` lists the commands.
 */

import { appendBytesMax } from '../../../../src/base/limits.ts';
import { initialLog, initialMembership } from '../../../../src/core/raft/confchange/bootstrap.ts';
import type { Configuration } from '../../../../src/core/raft/confchange/membership.ts';
import type { Entry, MemberId } from '../../../../src/core/raft/entry.ts';
import type { Message, SnapshotHeader } from '../../../../src/core/raft/message.ts';
import { Raft } from '../../../../src/core/raft/raft.ts';
import type { Ready } from '../../../../src/core/raft/types.ts';
import { runScript } from '../../../support/scenario-script.ts';
import { type FakeBackend, FakeDisk } from './fake-disk.ts';

interface Member {
  readonly id: MemberId;
  readonly disk: FakeDisk;
  raft: Raft | undefined;
  boot: number;
  holdsWrites: boolean;
  /** The role and term last printed. */
  lastPrinted: string;
  /** The applied entries, formatted. */
  applied: string[];
  snapshotTargets: MemberId[];
  installing: { readonly backend: FakeBackend } | undefined;
}

/** Returns the scenario with its current output. */
export function runScenario(text: string): string {
  const scenario = new Scenario();
  return runScript(text, (line) => scenario.run(line));
}

class Scenario {
  #members: Member[] = [];
  #network: Message[] = [];
  #cut = new Set<string>();
  #stash = new Map<string, Message[]>();
  #out: string[] = [];
  #configuration: Configuration = { voters: [], learners: [] };

  run(line: string): string[] {
    this.#out = [];
    const [name = '', ...args] = line.split(/\s+/);
    const command = this.#commands[name];
    if (command === undefined) throw new Error(`no such command: ${line}`);
    command(args);
    return this.#out;
  }

  readonly #commands: Record<string, (args: string[]) => void> = {
    /** members 3: a new cluster, entry 1 in every log. */
    members: ([count]) => this.#bootstrap(Number(count)),
    /** tick 1 10: ticks member 1 ten times. `all` selects every member. */
    tick: ([selector, times]) => {
      for (let i = 0; i < Number(times ?? 1); i++) {
        for (const member of this.#select(selector)) this.#do(member, (raft) => raft.tick());
      }
    },
    /** campaign 1: ticks until its election timeout has passed. */
    campaign: ([selector]) => {
      for (const member of this.#select(selector)) {
        const { term, role } = member.raft as Raft;
        for (let i = 0; i < 40 && member.raft?.term === term && member.raft.role === role; i++) {
          this.#do(member, (raft) => raft.tick());
        }
      }
    },
    /** elect 1: campaign and deliver until quiet. */
    elect: ([selector]) => {
      this.#quietly(() => {
        this.#commands['campaign']?.([selector as string]);
        this.#deliver(() => true);
      });
    },
    propose: ([selector, text]) => {
      for (const member of this.#select(selector)) {
        this.#do(member, (raft) => {
          const proposed = raft.propose('commands', toPayload(text as string));
          this.#print(proposed.type === 'accepted' ? `accepted at ${proposed.index}/${proposed.term}` : proposed.type);
        });
      }
    },
    round: ([selector]) => {
      for (const member of this.#select(selector)) {
        this.#do(member, (raft) => this.#print(`ticket ${raft.readIndex() ?? 'none: no leader'}`));
      }
    },
    transfer: ([selector, to]) => {
      for (const member of this.#select(selector)) {
        this.#do(member, (raft) => this.#print(`${raft.transferLeader(BigInt(to as string))}`));
      }
    },
    'lose-link': ([selector, to]) => {
      for (const member of this.#select(selector)) {
        this.#do(member, (raft) => raft.reportUnreachable(BigInt(to as string)));
      }
    },
    /**
     * deliver [1->2 | 1->* | *->2] [n]: delivers the matching messages, including those they cause. By default,
     * delivers all.
     */
    deliver: ([route, count]) =>
      this.#deliver(route === undefined ? () => true : parseRoute(route), Number(count ?? 1000)),
    drop: ([route]) => {
      const lost = this.#network.filter(parseRoute(route as string));
      this.#network = this.#network.filter((message) => !lost.includes(message));
      for (const message of lost) this.#print(`lost ${formatMessage(message)}`);
    },
    /** cut 1->2, cut 1 (both ways): messages sent from now on are lost. */
    cut: ([route]) => {
      const matches = parseRoute(route as string);
      for (const from of this.#members) {
        for (const to of this.#members) {
          if (matches({ from: from.id, to: to.id })) this.#cut.add(`${from.id}->${to.id}`);
        }
      }
    },
    heal: () => this.#cut.clear(),
    /** copy 1->2 name: saves a copy of the queued messages, which `inject name` sends again later. */
    copy: ([route, name]) => this.#stash.set(name as string, this.#network.filter(parseRoute(route as string))),
    inject: ([name]) => {
      for (const message of this.#stash.get(name as string) ?? []) {
        this.#network.push(message);
        this.#print(`again ${formatMessage(message)}`);
      }
    },
    reverse: ([route]) => {
      const matches = parseRoute(route as string);
      const reversed = this.#network.filter(matches).reverse();
      this.#network = [...this.#network.filter((message) => !matches(message)), ...reversed];
    },
    'hold-persist': ([selector]) => {
      for (const member of this.#select(selector)) member.holdsWrites = true;
    },
    /** Syncs the write in flight. Later ones are held again. */
    persist: ([selector]) => {
      for (const member of this.#select(selector)) this.#sync(member);
    },
    release: ([selector]) => {
      for (const member of this.#select(selector)) {
        member.holdsWrites = false;
        if (member.disk.pending !== undefined) this.#sync(member);
      }
    },
    crash: ([selector]) => {
      for (const member of this.#select(selector)) {
        member.raft = undefined;
        member.disk.crash();
        member.snapshotTargets = [];
      }
    },
    restart: ([selector]) => {
      for (const member of this.#select(selector)) {
        member.raft = undefined;
        member.disk.crash();
        member.holdsWrites = false;
        this.#start(member);
      }
    },
    /** flush 1: saves the applied state to the backend. compact 1 5: drops the log up to index 5. */
    flush: ([selector]) => {
      for (const member of this.#select(selector)) this.#flushBackend(member);
    },
    compact: ([selector, index]) => {
      for (const member of this.#select(selector)) {
        member.raft?.compact(Number(index));
        member.disk.dropUpTo(Number(index));
      }
    },
    'lose-backend': ([selector]) => {
      for (const member of this.#select(selector)) member.disk.backend = undefined;
    },
    /** snapshot 1 3 [fail]: delivers the snapshot from member 1 to member 3, or fails it. */
    snapshot: ([selector, to, how]) =>
      this.#snapshot(this.#select(selector)[0] as Member, this.#select(to)[0] as Member, how !== 'fail'),
    /** installed 3: completes the installation. */
    installed: ([selector]) => {
      for (const member of this.#select(selector)) {
        const { backend } = member.installing as { backend: FakeBackend };
        member.installing = undefined;
        this.#do(member, (raft) => {
          raft.finishInstall();
          this.#print(`${member.id} installed ${backend.meta.index}/${backend.meta.term}`);
        });
      }
    },
    state: () => {
      for (const { id, raft, disk } of this.#members) {
        this.#out.push(`${id}: ${raft === undefined ? 'down' : formatState(raft)} | disk ${formatDisk(disk)}`);
      }
    },
    progress: ([selector]) => {
      for (const { member, state, match, next, paused, stream } of this.#select(selector)[0]?.raft?.status()
        .followers ?? []) {
        this.#out.push(
          `${member}: ${state} match ${match} next ${next}${paused ? ' paused' : ''}${stream === 'none' ? '' : ` stream ${stream}`}`,
        );
      }
    },
  };

  #bootstrap(count: number): void {
    const names = Array.from({ length: count }, (_, i) => `n${i + 1}`);
    const listed = names.map((name, i) => ({ id: BigInt(i + 1), name, peerUrls: [`http://${name}`] }));
    const { payload, membership } = initialMembership('scenario', listed);
    this.#configuration = membership.configuration;
    this.#members = membership.configuration.voters.map((id) => {
      const disk = new FakeDisk();
      disk.write(initialLog(payload));
      const idle = {
        raft: undefined,
        boot: 0,
        holdsWrites: false,
        lastPrinted: '',
        applied: [],
        snapshotTargets: [],
        installing: undefined,
      };
      return { id, disk, ...idle };
    });
    for (const member of this.#members) this.#start(member);
    this.#out = [];
  }

  #start(member: Member): void {
    const random = (): number => Number(member.id) / 10 + 0.001;
    member.raft = new Raft(
      { id: member.id, boot: ++member.boot, electionTicks: 10, heartbeatTicks: 1, random },
      member.disk.recover(this.#configuration),
    );
    member.applied = [];
    member.lastPrinted = '';
    this.#turn(member);
  }

  #do(member: Member, input: (raft: Raft) => void): void {
    if (member.raft === undefined) return;
    input(member.raft);
    this.#turn(member);
  }

  #turn(member: Member): void {
    const raft = member.raft as Raft;
    for (let ready = raft.takeReady(); ready !== undefined; ready = raft.takeReady()) {
      this.#printRole(member, raft);
      this.#processReady(member, ready);
      if (member.disk.pending !== undefined && !member.holdsWrites && member.installing === undefined) {
        member.disk.sync();
        raft.persisted();
      }
    }
    this.#printRole(member, raft);
  }

  #processReady(member: Member, ready: Ready): void {
    for (const message of ready.messages) this.#send(message);
    if (ready.write !== undefined) member.disk.begin(ready.write);
    if (ready.roundsLost) this.#print(`${member.id} rounds lost`);
    if (ready.readState !== undefined) {
      this.#print(`${member.id} confirms tickets up to ${ready.readState.upTo}: index ${ready.readState.index}`);
    }
    for (const to of ready.snapshotsWanted) {
      member.snapshotTargets.push(to);
      this.#print(`${member.id} wants a snapshot sent to ${to}`);
    }
    for (const entry of ready.committed) member.applied.push(formatEntry(entry));
    if (ready.committed.length > 0) this.#print(`${member.id} applies ${ready.committed.map(formatEntry).join(' ')}`);
  }

  #sync(member: Member): void {
    member.disk.sync();
    this.#do(member, (raft) => raft.persisted());
  }

  #send(message: Message): void {
    const cut = this.#cut.has(`${message.from}->${message.to}`);
    if (!cut) this.#network.push(message);
    this.#print(`${formatMessage(message)}${cut ? ' (lost)' : ''}`);
  }

  #deliver(matches: (message: Message) => boolean, limit = 1000): void {
    for (let count = 0; count < limit; count++) {
      const at = this.#network.findIndex(matches);
      if (at < 0) return;
      const [message] = this.#network.splice(at, 1) as [Message];
      const member = this.#members.find(({ id }) => id === message.to);
      if (member?.raft === undefined) continue;
      const { invalidMessages } = member.raft.status();
      this.#do(member, (raft) => raft.step(message));
      const after = member.raft.status();
      if (after.invalidMessages > invalidMessages) {
        this.#print(`${member.id} rejects ${formatMessage(message)}: ${after.lastInvalidReason}`);
      }
    }
  }

  #flushBackend(member: Member): void {
    const raft = member.raft as Raft;
    const index = raft.applying;
    const meta = { index, term: raft.termAt(index) as number, configuration: raft.configuration };
    member.disk.backend = { meta, digest: 0 };
    this.#print(`backend at ${index}/${meta.term}`);
  }

  #snapshot(sender: Member, receiver: Member, arrives: boolean): void {
    const { backend } = sender.disk;
    const raft = sender.raft as Raft;
    if (backend === undefined) throw new Error('there is no backend to send');
    const header: SnapshotHeader = { from: sender.id, to: receiver.id, term: raft.term, meta: backend.meta };
    sender.snapshotTargets = sender.snapshotTargets.filter((id) => id !== receiver.id);
    this.#do(sender, (core) => core.reportSnapshot(receiver.id, backend.meta.index, arrives));
    if (!arrives || receiver.raft === undefined) return;
    const log = receiver.raft.beginInstall(header);
    this.#printRole(receiver, receiver.raft);
    this.#print(
      log === undefined
        ? `${receiver.id} rejects it`
        : `${receiver.id} installs ${backend.meta.index}/${backend.meta.term} + [${log.entries.map(formatEntry).join(' ')}]`,
    );
    if (log === undefined) return;
    receiver.disk.install(backend, log);
    receiver.installing = { backend };
  }

  #select(selector: string | undefined): Member[] {
    return this.#members.filter(({ id }) => selector === 'all' || `${id}` === selector);
  }

  #printRole(member: Member, raft: Raft): void {
    const now = `${raft.role} in term ${raft.term}`;
    if (now !== member.lastPrinted && member.lastPrinted !== '') this.#print(`${member.id} is ${now}`);
    member.lastPrinted = now;
  }

  #quietly(act: () => void): void {
    const { length } = this.#out;
    act();
    this.#out = [
      ...this.#out.slice(0, length),
      ...this.#out.slice(length).filter((line) => / is leader|applies|rounds lost/.test(line)),
    ];
  }

  #print(line: string): void {
    this.#out.push(line);
  }
}

/** Parses `1->2`, `1->*`, `*->2`, or `1` for both directions, into a message filter. */
function parseRoute(route: string): (message: { readonly from: MemberId; readonly to: MemberId }) => boolean {
  const [from = '', to] = route.split('->');
  const matches = (pattern: string, id: MemberId): boolean => pattern === '*' || pattern === `${id}`;
  if (to === undefined) return (message) => matches(from, message.from) || matches(from, message.to);
  return (message) => matches(from, message.from) && matches(to, message.to);
}

/** The text `BIG` yields a payload above the append limit, so that its entry is sent alone. */
function toPayload(text: string): Uint8Array {
  return text === 'BIG' ? Buffer.from('BIG'.padEnd(appendBytesMax + 1)) : Buffer.from(text);
}

function formatEntry({ index, term, kind, payload }: Entry): string {
  const content = kind === 'commands' ? Buffer.from(payload).toString().trim() : kind === 'empty' ? '-' : 'members';
  return `${index}/${term}:${content}`;
}

function formatMessage(message: Message): string {
  const prefix = `${message.from}->${message.to} ${message.type} term ${message.term}`;
  switch (message.type) {
    case 'preVote':
    case 'vote':
      return `${prefix} last ${message.lastIndex}/${message.lastTerm}${message.type === 'vote' && message.transfer ? ' transfer' : ''}`;
    case 'preVoteReply':
    case 'voteReply':
      return `${prefix} ${message.granted ? 'yes' : 'no'}`;
    case 'append':
      return `${prefix} after ${message.prevIndex}/${message.prevTerm} [${message.entries.map(formatEntry).join(' ')}] commit ${message.commit} round ${message.round}`;
    case 'appendReply': {
      const result = message.accepted
        ? `match ${message.match}`
        : `not ${message.match}, try ${message.hintIndex}/${message.hintTerm}`;
      return `${prefix} ${result} round ${message.round}${message.needsSnapshot ? ' needs a snapshot' : ''}`;
    }
    case 'heartbeat':
      return `${prefix} commit ${message.commit} round ${message.round}`;
    case 'heartbeatReply':
      return `${prefix} round ${message.round}${message.needsSnapshot ? ' needs a snapshot' : ''}`;
    case 'timeoutNow':
      return prefix;
    case 'roundRequest':
      return prefix;
    case 'durableIndex':
    case 'roundReply':
      return `${prefix} index ${message.index}`;
  }
}

function formatState(raft: Raft): string {
  const { role, term, vote, leader, base, lastIndex, commit, applying, needsSnapshot } = raft.status();
  const log: string[] = [];
  for (let index = base.index + 1; index <= lastIndex; index++) log.push(`${index}/${raft.termAt(index)}`);
  const suffix = needsSnapshot ? ' needs a snapshot' : '';
  return `${role} term ${term} vote ${vote} leader ${leader} log (${base.index}/${base.term}) ${log.join(' ')} commit ${commit} applied ${applying}${suffix}`;
}

function formatDisk(disk: FakeDisk): string {
  const { hardState, entries } = disk;
  return `term ${hardState.term} vote ${hardState.vote} commit ${hardState.commit} last ${disk.lastIndex}/${entries.at(-1)?.term ?? disk.base.term}`;
}
