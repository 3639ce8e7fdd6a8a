/** Situations after a loss of history that random faults do not reach. Each throws a `Violation` if its rule fails. */
import type { NodeOptions, RevisionOptions } from '../../../src/core/node/options.ts';
import type { ProposalResponse } from '../../../src/core/node/requests/response.ts';
import type { Command, Compare, Grant, Put } from '../../../src/core/store/commands/command.ts';
import { Violation } from '../../sim/violation.ts';
import { put } from '../state/support/commands.ts';
import { commandEntry, NodeHarness } from './harness.ts';

export const nowMs = Date.UTC(2027, 0);
/** 50 per millisecond of the 2,557 days since 2020. */
export const atClock = 11_046_240_000_000;
export const dayMs = 86_400_000;

/** A follower that has applied `commands`, beside two members of this release whose clocks are right. */
export function createMember(
  commands: readonly Command[],
  { wallMs = () => nowMs, ...options }: Partial<RevisionOptions> & Pick<NodeOptions, 'wallMs'> = {},
) {
  const harness = new NodeHarness({ wallMs, revisions: { startsAtClock: true, isCopy: () => false, ...options } });
  harness.peerReport = { wallMs: nowMs };
  for (const member of [2n, 3n]) harness.formats.set(member, 9);
  const entries = commands.map((command, at) => commandEntry(2 + at, 1, command, 2n, at + 1));
  return harness.follow(1, entries, 1 + entries.length);
}

export const grant = (id: bigint, ttlMs: number): Grant => ({ type: 'grant', id, ttlMs });
export const leased = (key: string, lease: bigint): Put => ({ ...put(key, ''), lease });
export const lock = (lease: bigint) => leased(`name/${lease.toString(16)}`, lease);
export const recover: Command = { type: 'recover' };

export function lead(harness: NodeHarness) {
  return harness.lead().ack().tick().ack().ack();
}

export function advance(harness: NodeHarness, ms: number) {
  for (const endMs = harness.nowMs + ms; harness.nowMs < endMs;) harness.tick().ack().ackRound();
  return harness;
}

/** Returns 'ok', or why the command was rejected. */
export function attempt(harness: NodeHarness, command: Command) {
  let result: string | undefined;
  const reply = (response: ProposalResponse): void => {
    if (response.type === 'outcome') result = response.outcome.ok ? 'ok' : response.outcome.reason;
  };
  harness.node.enqueue({ type: 'propose', command, timeoutMs: 5_000, reply });
  harness.turn().ack().tick().ack();
  return result;
}

function check(isMet: boolean, invariant: string, text: string) {
  if (!isMet) throw new Violation(invariant, text);
}

function newClusterWaits() {
  const harness = lead(createMember([], { predecessor: { mayBeElsewhere: true, locksLeftMs: () => 0 } }));
  attempt(advance(harness, 14_000), grant(7n, 60_000));
  check(attempt(harness, lock(7n)) === 'locksWait', 'S16', 'a new cluster granted a lock at once');
}

function predecessorHeldLock() {
  const harness = lead(createMember([], { predecessor: { mayBeElsewhere: false, locksLeftMs: () => 5_000 } }));
  attempt(advance(harness, 4_000), grant(7n, 60_000));
  check(attempt(harness, lock(7n)) === 'locksWait', 'S16', "a lock was granted beside the predecessor's");
}

function startOverWaitsForDefaultTtls() {
  const harness = lead(createMember([recover]));
  attempt(advance(harness, 58_000), grant(7n, 60_000));
  check(attempt(harness, lock(7n)) === 'locksWait', 'S16', "a lock was granted within the TTL of Go's sessions");
}

/** Patroni's leader key is an ordinary key with a lease. */
function leasedKeyAsLock() {
  const harness = lead(createMember([grant(5n, 30_000), leased('leader', 5n), recover]));
  attempt(advance(harness, 28_000), grant(7n, 30_000));
  check(attempt(harness, leased('leader', 7n)) === 'leasedKeysWait', 'S16', 'a leased key was put within its TTL');
}

/** The holder has renewed since the checkpoint, in the lost history. */
function checkpointedLock() {
  const checkpoint: Command = { type: 'checkpoint', term: 1, leases: [{ id: 5n, stamp: 1, remainingMs: 1_000 }] };
  const harness = advance(lead(createMember([grant(5n, 20_000), lock(5n), checkpoint, recover])), 19_000);
  check(harness.node.machine.keyCount === 1, 'S16', 'a lock passed on by a checkpoint from before the recovery');
}

/** Go's mutex gets its own key if that exists, and then holds the lock if it is the oldest. */
function restoredKeyIsReacquired() {
  const harness = lead(createMember([grant(5n, 20_000), lock(5n), recover]));
  const isNew: Compare = {
    target: 'create',
    result: 'equal',
    key: lock(5n).key,
    rangeEnd: Buffer.alloc(0),
    operand: 0,
  };
  const acquire: Command = { type: 'txn', compares: [isNew], success: [lock(5n)], failure: [] };
  check(attempt(harness, acquire) === 'locksWait', 'S16', 'a key from before the recovery was acquired again');
}

/** The others have no clock, as for a member that is alone. */
function loneClockIsAhead() {
  const options = { wallMs: () => nowMs + 365 * dayMs, lastWriteMs: nowMs - 1_000 };
  const harness = createMember([{ type: 'skip', revision: atClock - 50_000 }], options);
  harness.peerReport = { wallMs: 0 };
  check(lead(harness).node.machine.revision <= atClock, 'S15', 'one clock moved the revision ahead of the time');
}

function bumpBelowClock() {
  const harness = createMember([{ type: 'skip', revision: atClock - 2e9 }]);
  harness.node.machine.scalars.set('recovery', 2);
  check(lead(harness).node.machine.revision >= atClock, 'S15', 'a chosen revision stayed below the clock');
}

function smallRevisions() {
  const { revision } = lead(createMember([put('a', '')])).node.machine;
  check(revision >= atClock, 'S15', 'small revisions stayed, and would repeat after a loss');
}

export const recoveryScenarios = {
  'new-cluster-waits': newClusterWaits,
  'predecessor-held-lock': predecessorHeldLock,
  'start-over-waits': startOverWaitsForDefaultTtls,
  'leased-key-as-lock': leasedKeyAsLock,
  'checkpointed-lock': checkpointedLock,
  'restored-key-is-reacquired': restoredKeyIsReacquired,
  'lone-clock-is-ahead': loneClockIsAhead,
  'bump-below-clock': bumpBelowClock,
  'small-revisions': smallRevisions,
};
