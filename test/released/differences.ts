/**
 * The tests of earlier releases that fail against this tree (`scripts/released-tests.ts`). An entry is valid if the
 * test expects a wrong result, the wording of a message, or a behavior that a later release's tests rule out.
 */
export interface Difference {
  readonly releases: readonly string[];
  /** The path in those releases. */
  readonly file: string;
  /** A part of each test's title. */
  readonly titles: readonly string[];
  readonly reason: string;
}

const keepsLease =
  'It expects no lease right after the last release. Since 0.5.0, the client keeps that lease for a few seconds.';

export const differences: readonly Difference[] = [
  {
    releases: ['0.4.0'],
    file: 'test/client/arguments.test.ts',
    titles: ['a mistake fails with the right call'],
    reason:
      'It expects an error for an array of names, which the types did not allow. Since 0.5.0, that takes several locks, ' +
      'and the usage says `names`.',
  },
  {
    releases: ['0.4.0'],
    file: 'test/client/msgpack.test.ts',
    titles: [
      ...[1, 3, 4, 5, 6, 7, 10, 11, 12, 13].map((index) => `refuses value ${index} wherever`),
      'random values are decoded as they were, or refused',
    ],
    reason: 'The codec refused values that 0.2.0 and 0.3.0 stored. It stores them again.',
  },
  {
    releases: ['0.4.0'],
    file: 'test/cluster/deployment/chart.test.ts',
    titles: ['each value reaches the resources that it is for'],
    reason: 'The default values required a node per member, so the chart did not start on one node, as 0.3.0 did.',
  },
  {
    releases: ['0.3.0'],
    file: 'test/cli/commands/maintenance.test.ts',
    titles: ['backup keeps the new file', 'if the member has no leader', 'if the snapshot is truncated'],
    reason:
      'A backup from a learner failed. It now begins with Status, which every member serves but the fake server does not. ' +
      'The same tests of 0.4.0 pass.',
  },
  {
    releases: ['0.3.0'],
    file: 'test/client/lock/waiters.test.ts',
    titles: ['invalid arguments are rejected with the remedy'],
    reason: 'The same calls fail with the same code. Since 0.4.0, the message shows the whole usage.',
  },
  {
    releases: ['0.3.0'],
    file: 'test/client/lock/fast-path.test.ts',
    titles: ['a deleted key is reported as not_held'],
    reason:
      'It expects a holder to notice a manual deletion within 100 ms of acquiring. A test of 0.4.0 requires that a hold ' +
      'of 200 ms opens no watch, and that the deletion is noticed within 300 ms.',
  },
  {
    releases: ['0.3.0', '0.4.0'],
    file: 'test/client/lock/fast-path.test.ts',
    titles: [
      'its lease is not shared',
      'rounds the TTL like a grant',
      'after a try with the result taken',
      'its own key does not block the fallback',
    ],
    reason: keepsLease,
  },
  {
    releases: ['0.3.0', '0.4.0'],
    file: 'test/client/lock/lock.test.ts',
    titles: ['closed after its last use', 'leaves no key after a signal or timeout'],
    reason: keepsLease,
  },
  {
    releases: ['0.3.0', '0.4.0'],
    file: 'test/client/lock/outages.test.ts',
    titles: ['a try, or a timeout of 0, runs the callback only if the lock is free'],
    reason: keepsLease,
  },
  {
    releases: ['0.3.0', '0.4.0'],
    file: 'test/client/lock/lock.test.ts',
    titles: ['does not acquire the lock after a pause longer than the TTL'],
    reason: 'It simulates the pause in the read that followed a release. Since 0.5.0, a waiter needs no such read.',
  },
  {
    releases: ['0.3.0', '0.4.0'],
    file: 'test/client/lock/waiters.test.ts',
    titles: ['a hand-off takes two to three calls'],
    reason: 'It waits for a read and a watch by each waiter. Since 0.5.0, the waiters of a client share them.',
  },
];
