/**
 * Interprets lease scenarios on a cluster of real nodes. `Scenario.#commands` lists the commands. In them, a MEMBER is
 * `m1`, a LEASE is a hexadecimal ID such as `a`, and a TIME is in seconds, such as `2.5s`.
 */
import type { PeerMessage } from '../../../../src/core/node/peer-message.ts';
import { initialMembership } from '../../../../src/core/raft/confchange/bootstrap.ts';
import { type Command, NO_LEASE, type Put, type Txn } from '../../../../src/core/store/commands/command.ts';
import { runScript } from '../../../support/scenario-script.ts';
import { formatMessage, formatOutcome, formatRenewal } from './format.ts';
import { Member } from './member.ts';
import { type Detail, World } from './world.ts';

/** The server's default for a request without a deadline. */
const timeoutMs = 7_000;
/** The cluster starts this long before time 0, at which it is idle and its backends are up to date. */
const setupMs = 3_000;

const placeholders: Record<string, string> = {
  MEMBER: 'm\\d',
  LEASE: '[\\da-f]+',
  TIME: '[\\d.]+s',
  KEY: '[\\w/]+',
  NUMBER: '\\d+',
  DETAIL: 'turns|messages|disks',
};

/** Returns the scenario with its current output. */
export function runScenario(text: string): string {
  const scenario = new Scenario();
  return runScript(text, (line) => scenario.run(line));
}

class Scenario {
  readonly #world = new World();
  #members: Member[] = [];
  readonly #untimedLines: string[] = [];

  readonly #commands: Record<string, (...args: string[]) => void> = {
    /** A new cluster, which m1 leads in term 2. Entries 1 to 3 are its own, so a scenario's first is entry 4. */
    'members NUMBER': (count) => this.#bootstrap(Number(count)),
    'wait TIME': (time) => this.#world.wait(parseMs(time)),
    state: () => this.#untimedLines.push(...this.#members.map((member) => member.describe())),
    'show DETAIL': (detail) => this.#world.details.add(detail as Detail),
    'hide DETAIL': (detail) => this.#world.details.delete(detail as Detail),

    // The requests of clients.
    'grant LEASE TIME via MEMBER': (lease, ttl, via) =>
      this.#propose(via, { type: 'grant', id: parseLease(lease), ttlMs: parseMs(ttl) }),
    'renew LEASE via MEMBER': (lease, via) => this.#renew(via, parseLease(lease)),
    'revoke LEASE via MEMBER': (lease, via) => this.#propose(via, { type: 'revoke', id: parseLease(lease) }),
    'put KEY under LEASE via MEMBER': (key, lease, via) => this.#propose(via, put(key, parseLease(lease))),
    'put KEY under LEASE if absent via MEMBER': (key, lease, via) =>
      this.#propose(via, ifCreatedAt(key, 0, put(key, parseLease(lease)))),
    /** The condition is that the second key exists, and was created at that revision. */
    'put KEY if KEY@NUMBER via MEMBER': (key, guard, revision, via) =>
      this.#propose(via, ifCreatedAt(guard, Number(revision), put(key, NO_LEASE))),
    'watch KEY via MEMBER': (key, via) => this.#member(via).watch(Buffer.from(key)),

    // Faults and operations.
    /** Ends the process. The others notice at once, because its connections break. */
    'crash MEMBER': (name) => this.#crash(this.#member(name)),
    'restart MEMBER': (name) => this.#member(name).start(),
    /** Stops the process, while its clock continues. */
    'pause MEMBER': (name) => this.#member(name).pause(),
    'resume MEMBER': (name) => this.#member(name).resume(),
    /** Silently drops its messages to and from the other members. Its clients still reach it. */
    'isolate MEMBER': (name) => {
      this.#member(name).isIsolated = true;
    },
    'reconnect MEMBER': (name) => {
      this.#member(name).isIsolated = false;
    },
    'transfer MEMBER to MEMBER': (from, to) => {
      const leader = this.#member(from);
      const reply = (hasBegun: boolean): void => void (hasBegun || leader.print('refuses the transfer'));
      leader.enqueue({ type: 'transfer', target: this.#member(to).id, reply });
    },
  };

  run(line: string): string[] {
    for (const [usage, command] of Object.entries(this.#commands)) {
      const match = new RegExp(`^${usage.replace(/[A-Z]+/g, (name) => `(${placeholders[name]})`)}$`).exec(line);
      if (match === null) continue;
      command(...match.slice(1));
      this.#world.settle();
      return [...this.#untimedLines.splice(0), ...this.#world.takeLines()];
    }
    throw new Error(`"${line}" is none of these commands:\n${Object.keys(this.#commands).join('\n')}`);
  }

  #bootstrap(count: number): void {
    const ids = Array.from({ length: count }, (_, i) => BigInt(i + 1));
    const listed = ids.map((id) => ({ id, name: `m${id}`, peerUrls: [`http://m${id}`] }));
    const { payload } = initialMembership('scenario', listed);
    this.#world.nowMs = -setupMs;
    this.#members = ids.map((id) => new Member(id, payload, this.#world, (message) => this.#send(message)));
    for (const member of this.#members) member.start();
    // Only m1 gets these ticks, so its election timeout ends first.
    const first = this.#member('m1');
    while (first.node.primaryTerm === undefined) {
      first.enqueue({ type: 'tick' });
      this.#world.settle();
    }
    this.#world.wait(setupMs);
    this.#world.takeLines();
  }

  #propose(via: string, command: Command): void {
    const member = this.#member(via);
    member.enqueue({
      type: 'propose',
      command,
      timeoutMs,
      reply: (response) => member.print(`responds: ${formatOutcome(command, response)}`),
    });
  }

  #renew(via: string, id: bigint): void {
    const member = this.#member(via);
    member.enqueue({
      type: 'leaseQuery',
      kind: 'keepAlive',
      id,
      timeoutMs,
      reply: (response) => member.print(`responds: ${formatRenewal(id, response)}`),
    });
  }

  #crash(crashed: Member): void {
    crashed.crash();
    for (const member of this.#members) {
      if (member.isRunning && !member.isIsolated && !crashed.isIsolated) {
        member.enqueue({ type: 'linkLost', member: crashed.id });
      }
    }
  }

  #send(message: PeerMessage): void {
    const [from, to] = [this.#member(`m${message.from}`), this.#member(`m${message.to}`)];
    const isLost = from.isIsolated || to.isIsolated || !to.isRunning;
    if (message.type !== 'health') {
      from.print(`-> ${to.name}: ${formatMessage(message)}${isLost ? ' (lost)' : ''}`, 'messages');
    }
    if (!isLost) this.#world.soon(() => to.enqueue({ type: 'message', message }));
  }

  #member(name: string): Member {
    const member = this.#members.find((each) => each.name === name);
    if (member === undefined) throw new Error(`there is no member ${name}`);
    return member;
  }
}

const parseLease = (text: string): bigint => BigInt(`0x${text}`);
const parseMs = (text: string): number => Math.round(Number.parseFloat(text) * 1_000);

function put(key: string, lease: bigint): Put {
  const options = { prevKv: false, ignoreValue: false, ignoreLease: false };
  return { type: 'put', key: Buffer.from(key), value: new Uint8Array(), lease, ...options };
}

/** A key that does not exist has the create revision 0. */
function ifCreatedAt(key: string, revision: number, then: Put): Txn {
  const range = { key: Buffer.from(key), rangeEnd: new Uint8Array() };
  const compares = [{ target: 'create', result: 'equal', ...range, operand: revision }] as const;
  return { type: 'txn', compares, success: [then], failure: [] };
}
