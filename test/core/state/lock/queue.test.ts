/** Tests the lock queue and the election observer directly on a state machine (F1–F5; C56, C71). */
import { beforeEach, describe, expect, test } from 'vitest';
import { ElectionObserver } from '../../../../src/core/state/lock/election-observer.ts';
import {
  abandonCommand,
  candidateKey,
  type JoinResult,
  joinCommand,
  leaveCommand,
  oldestKeyRange,
  parseJoinResult,
  proclaimCommand,
  QueueWaiter,
  queuePrefix,
  rewriteCommand,
} from '../../../../src/core/state/lock/queue.ts';
import { StateMachine } from '../../../../src/core/state/state-machine.ts';
import { WatchHub } from '../../../../src/core/state/watch/hub.ts';
import { encodeCommand, packCommands } from '../../../../src/core/store/commands/codec.ts';
import type { Command, Txn } from '../../../../src/core/store/commands/command.ts';
import type { Outcome } from '../../../../src/core/store/commands/outcome.ts';
import { put } from '../support/commands.ts';

const bytes = (text: string): Uint8Array => Buffer.from(text, 'latin1');
const text = (raw: Uint8Array): string => Buffer.from(raw).toString('latin1');
const prefix = queuePrefix(bytes('q'));

/** A state machine that applies one command per entry. */
class Replica {
  readonly machine = new StateMachine();
  #index = 0;

  apply(command: Command): Outcome {
    const payload = packCommands([encodeCommand({ origin: { member: 1n, boot: 1, seq: ++this.#index }, command })]);
    const [applied] = this.machine.apply({ index: this.#index, term: 1, kind: 'commands', payload });
    if (applied === undefined) throw new Error('the entry held one command');
    return applied.outcome;
  }
}

let replica: Replica;
let hub: WatchHub;
beforeEach(() => {
  replica = new Replica();
  hub = new WatchHub(replica.machine.history);
  for (let id = 1n; id <= 5n; id++) replica.apply({ type: 'grant', id, ttlMs: 60_000 });
});

function apply(command: Command): Outcome {
  const outcome = replica.apply(command);
  hub.advance();
  return outcome;
}

function txn(command: Txn): { readonly succeeded: boolean; readonly joined: JoinResult } {
  const outcome = apply(command);
  if (!outcome.ok || outcome.result.type !== 'txn') throw new Error('expected a txn result');
  const { result, revision } = outcome;
  return {
    succeeded: result.succeeded,
    get joined() {
      return parseJoinResult(prefix, 0n, result, revision);
    },
  };
}

function join(lease: bigint, value = ''): JoinResult {
  const outcome = apply(joinCommand(prefix, lease, bytes(value)));
  if (!outcome.ok || outcome.result.type !== 'txn') throw new Error('it did not join');
  return parseJoinResult(prefix, lease, outcome.result, outcome.revision);
}

const revoke = (id: bigint): Outcome => apply({ type: 'revoke', id });

describe('keys', () => {
  test.each([
    [1n, 'q/1'],
    [0xabcdefn, 'q/abcdef'],
    [2n ** 63n - 1n, 'q/7fffffffffffffff'],
    [-5n, 'q/-5'],
  ])('lease %s has the key %s', (lease, key) => {
    expect(text(candidateKey(prefix, lease))).toBe(key);
  });

  test('keys outside the prefix are not part of the queue', () => {
    for (const key of ['q', 'q.', 'q0', 'qq/1']) {
      apply({
        type: 'put',
        key: bytes(key),
        value: bytes(''),
        lease: 0n,
        prevKv: false,
        ignoreValue: false,
        ignoreLease: false,
      });
    }
    expect(join(1n).first).toBe(true);
    expect(join(2n).first).toBe(false);
  });
});

describe('waiting', () => {
  test('F1, F3: candidates become the owner in the order in which they joined', () => {
    const joined = [join(1n), join(2n), join(3n)];
    expect(joined.map(({ first }) => first)).toEqual([true, false, false]);
    let woken = 0;
    const waiter = new QueueWaiter(hub, (joined[2] as JoinResult).candidate, () => woken++);
    expect(waiter.check(replica.machine)).toBe('waiting');
    revoke(1n);
    expect(woken).toBe(0);
    revoke(2n);
    expect(woken).toBe(1);
    expect(waiter.check(replica.machine)).toBe('first');
    expect(hub.count).toBe(0);
  });

  test('wakes once even if both watched keys are deleted', () => {
    const [, second] = [join(1n), join(2n)];
    let woken = 0;
    const waiter = new QueueWaiter(hub, second.candidate, () => woken++);
    waiter.check(replica.machine);
    replica.apply({ type: 'revoke', id: 1n });
    replica.apply({ type: 'revoke', id: 2n });
    hub.advance();
    expect(woken).toBe(1);
    expect(waiter.check(replica.machine)).toBe('gone');
  });

  test('F3: a recreated key is a different candidate', () => {
    const [first, second] = [join(1n), join(2n)];
    const waiter = new QueueWaiter(hub, second.candidate, () => {});
    waiter.check(replica.machine);
    txn(leaveCommand(second.candidate.key, second.candidate.createRevision));
    expect(join(2n).candidate.key).toEqual(second.candidate.key);
    txn(leaveCommand(first.candidate.key, first.candidate.createRevision));
    expect(waiter.check(replica.machine)).toBe('gone');
  });

  test('a put to a watched key does not wake the waiter', () => {
    const [first, second] = [join(1n), join(2n)];
    let woken = 0;
    const waiter = new QueueWaiter(hub, second.candidate, () => woken++);
    waiter.check(replica.machine);
    for (const { candidate } of [first, second]) {
      expect(txn(proclaimCommand(candidate.key, candidate.createRevision, bytes('v'), 0n)).succeeded).toBe(true);
    }
    expect(woken).toBe(0);
  });

  test('detects that its predecessor or its own key is missing from an installed snapshot', () => {
    const later = [new Replica(), new Replica()];
    const both = (command: Command): void => {
      for (const one of [replica, ...later]) one.apply(command);
      hub.advance();
    };
    for (const one of later) for (let id = 1n; id <= 5n; id++) one.apply({ type: 'grant', id, ttlMs: 60_000 });
    both(joinCommand(prefix, 1n, bytes('')));
    both(joinCommand(prefix, 2n, bytes('')));
    const candidate = { prefix, key: candidateKey(prefix, 2n), createRevision: 3 };
    let woken = 0;
    const waiter = new QueueWaiter(hub, candidate, () => woken++);
    expect(waiter.check(replica.machine)).toBe('waiting');
    const [first, second] = later as [Replica, Replica];
    first.apply({ type: 'revoke', id: 1n });
    for (const id of [1n, 2n, 3n]) second.apply({ type: 'revoke', id });
    hub.replaceHistory(first.machine.history);
    expect(woken).toBe(1);
    expect(waiter.check(first.machine)).toBe('first');
    hub.replaceHistory(second.machine.history);
    expect(waiter.check(second.machine)).toBe('gone');
  });
});

describe('leaving', () => {
  test('C57, F2: a command with a stale token has no effect', () => {
    const old = join(1n).candidate;
    apply(leaveCommand(old.key, old.createRevision));
    const now = join(1n).candidate;
    expect(now.createRevision).toBeGreaterThan(old.createRevision);
    expect(txn(leaveCommand(old.key, old.createRevision)).succeeded).toBe(false);
    expect(txn(proclaimCommand(old.key, old.createRevision, bytes('late'), 1n)).succeeded).toBe(false);
    expect(txn(leaveCommand(now.key, now.createRevision)).succeeded).toBe(true);
  });

  test('F10: a key that was rewritten keeps its token and value, and only the latest write can be abandoned', () => {
    const { candidate } = join(1n, 'kept');
    const { key, createRevision } = candidate;
    const { revision } = apply(rewriteCommand(candidate, 1n, undefined));
    expect(txn(abandonCommand(key, createRevision)).succeeded).toBe(false);
    expect(replica.machine.range(oldestKeyRange(prefix))).toMatchObject({
      kvs: [{ createRevision, modRevision: revision, value: bytes('kept'), lease: 1n }],
    });
    expect(txn(abandonCommand(key, revision)).succeeded).toBe(true);
    expect(txn(rewriteCommand(candidate, 1n, undefined)).succeeded).toBe(false);
  });
});

describe('F5: ElectionObserver', () => {
  const pullAll = (observer: ElectionObserver, machine = replica.machine): string[] => {
    const seen: string[] = [];
    for (let pulls = 0; pulls < 1_000; pulls++) {
      const pulled = observer.pull(machine, 1);
      for (const { kv, revision } of pulled.updates) seen.push(`${text(kv.key)}=${text(kv.value)} at ${revision}`);
      if (!pulled.more) return seen;
    }
    throw new Error('the observer never caught up');
  };

  test('reports every leader in order to a slow reader', () => {
    const observer = new ElectionObserver(hub, prefix, () => {});
    expect(pullAll(observer)).toEqual([]);
    const first = join(1n, 'a').candidate;
    join(2n, 'b');
    txn(proclaimCommand(first.key, first.createRevision, bytes('a2'), 1n));
    revoke(1n);
    join(3n, 'c');
    revoke(2n);
    revoke(3n);
    join(4n, 'd');
    expect(pullAll(observer)).toEqual(['q/1=a at 2', 'q/1=a2 at 4', 'q/2=b at 5', 'q/3=c at 7', 'q/4=d at 9']);
    observer.close();
    expect(hub.count).toBe(0);
  });

  test('wakes only when the leader changes', () => {
    let woken = 0;
    const observer = new ElectionObserver(hub, prefix, () => woken++);
    pullAll(observer);
    join(1n, 'a');
    expect(woken).toBe(1);
    expect(pullAll(observer)).toEqual(['q/1=a at 2']);
    join(2n, 'b');
    expect(woken).toBe(1);
    revoke(1n);
    expect(woken).toBe(2);
    expect(pullAll(observer)).toEqual(['q/2=b at 4']);
  });

  test('scans a long queue in steps, and misses no change between them', () => {
    const first = join(1n, 'a').candidate;
    join(2n, 'b');
    for (let n = 0; n < 2_000; n++) apply(put(`q/other ${n}`, 'v'));
    const observer = new ElectionObserver(hub, prefix, () => {});
    const step = { updates: [], more: true };
    expect(observer.pull(replica.machine, 1)).toEqual(step);
    txn(proclaimCommand(first.key, first.createRevision, bytes('a2'), 1n));
    expect(observer.pull(replica.machine, 1)).toEqual(step);
    revoke(1n);
    expect(pullAll(observer)).toEqual(['q/1=a at 2003', 'q/1=a2 at 2004', 'q/2=b at 2005']);
  });

  test('restarts its search after a snapshot is installed', () => {
    const later = new Replica();
    later.apply({ type: 'grant', id: 1n, ttlMs: 9_000 });
    for (let n = 0; n < 2_000; n++) for (const each of [replica, later]) each.apply(put(`q/${n}/total`, 'v'));
    hub.advance();
    const observer = new ElectionObserver(hub, prefix, () => {});
    expect(observer.pull(replica.machine, 1)).toEqual({ updates: [], more: true });
    later.apply(joinCommand(prefix, 1n, bytes('new')));
    hub.replaceHistory(later.machine.history);
    expect(pullAll(observer, later.machine)).toEqual(['q/1=new at 2002']);
  });

  test('resumes at its position after a snapshot is installed', () => {
    const later = new Replica();
    for (let id = 1n; id <= 5n; id++) later.apply({ type: 'grant', id, ttlMs: 60_000 });
    const observer = new ElectionObserver(hub, prefix, () => {});
    join(1n, 'a');
    later.apply(joinCommand(prefix, 1n, bytes('a')));
    expect(pullAll(observer)).toEqual(['q/1=a at 2']);
    later.apply(joinCommand(prefix, 2n, bytes('b')));
    later.apply({ type: 'revoke', id: 1n });
    hub.replaceHistory(later.machine.history);
    expect(pullAll(observer, later.machine)).toEqual(['q/2=b at 4']);
  });
});
