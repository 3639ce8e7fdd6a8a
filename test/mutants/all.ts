/** Lists all mutants in report order, and the five fastest, which the test suite runs. */

import { authMutants } from './catalog/auth.ts';
import { backlogMutants } from './catalog/backlog.ts';
import { clientMutants } from './catalog/client.ts';
import { compactionMutants } from './catalog/compaction.ts';
import { corruptionMutants } from './catalog/corruption.ts';
import { enrollmentMutants } from './catalog/enrollment.ts';
import { etcdMutants } from './catalog/etcd.ts';
import { expiryMutants } from './catalog/expiry.ts';
import { followerCommitMutants } from './catalog/follower-commit.ts';
import { healthMutants } from './catalog/health.ts';
import { leaseStateMutants } from './catalog/lease-state.ts';
import { lockMutants } from './catalog/lock.ts';
import { lostHistoryMutants } from './catalog/lost-history.ts';
import { membershipMutants } from './catalog/membership.ts';
import { modelMutants } from './catalog/model.ts';
import { onceMutants } from './catalog/once.ts';
import { partitionMutants } from './catalog/partitions.ts';
import { raftMutants } from './catalog/raft.ts';
import { rareMutants } from './catalog/rare.ts';
import { recoveryMutants } from './catalog/recovery.ts';
import { regressionMutants } from './catalog/regressions.ts';
import { remainingTtlMutants } from './catalog/remaining-ttl.ts';
import { renewalMutants } from './catalog/renewal.ts';
import { renewalThreadMutants } from './catalog/renewal-thread.ts';
import { stepMutants } from './catalog/steps.ts';
import { storageMutants } from './catalog/storage.ts';
import { walMutants } from './catalog/wal.ts';
import { watchMutants } from './catalog/watch.ts';
import type { Mutant } from './mutant.ts';

export const mutants: readonly Mutant[] = [
  ...raftMutants,
  ...followerCommitMutants,
  ...membershipMutants,
  ...enrollmentMutants,
  ...lostHistoryMutants,
  ...storageMutants,
  ...walMutants,
  ...renewalMutants,
  ...backlogMutants,
  ...expiryMutants,
  ...leaseStateMutants,
  ...remainingTtlMutants,
  ...watchMutants,
  ...lockMutants,
  ...compactionMutants,
  ...stepMutants,
  ...etcdMutants,
  ...modelMutants,
  ...rareMutants,
  ...clientMutants,
  ...renewalThreadMutants,
  ...onceMutants,
  ...partitionMutants,
  ...corruptionMutants,
  ...authMutants,
  ...healthMutants,
  ...recoveryMutants,
  ...regressionMutants,
];

/** The ids of the mutants that are caught fastest, as measured by `npm run mutants`. */
export const fastest: readonly string[] = ['M05', 'M01', 'M22', 'M45', 'M43'];
