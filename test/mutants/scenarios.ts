/**
 * Scripted scenarios by name. Each targets one kind of bug: it passes on the unmodified code and fails with the mutant.
 */

import { threadScenarios } from '../client/lease/thread-scenarios.ts';
import { recoveryScenarios } from '../core/node/recovery-scenarios.ts';
import { fillSpace } from '../core/node/space/team-scenario.ts';
import { checkConflictingAppends } from '../core/raft/support/conflicting-appends.ts';
import { checkFollowerCommits, checkWithheldAnnouncements } from '../core/raft/support/follower-commits.ts';
import { shorterAppend } from '../core/raft/support/shorter-append.ts';
import { checkLeaseCacheInvalidation, runAuthModel } from '../core/state/auth/fixture.ts';
import { checkTxnLeases } from '../core/state/support/leased-txns.ts';
import { checkLeaseListing } from '../core/state/support/listed-leases.ts';
import { authReenabled, passwordChanged, permissionRevoked } from '../server/api/auth/revocation-scenarios.ts';
import { checkLaggingLeader } from '../sim/api/lagging-leader.ts';
import { checkReturningMember } from '../sim/api/returning-member.ts';
import { runUnusedLocks } from '../sim/api/unused-locks/run.ts';
import {
  clockStepsBack,
  growthBeforeDeadline,
  onlyUnusableData,
  powerLossAfterFounding,
  renameWithoutRemoval,
  stuckLearner,
  survivorIsDown,
  twoFounders,
  wrongName,
} from '../sim/enrollment/scenarios.ts';
import { modelCases, runModelCase } from '../sim/lease-model/cases.ts';
import { leaderDies, linkFlaps } from '../sim/scenarios/failover.ts';
import {
  disarmThroughFollower,
  forwardedInMinority,
  forwardedInOtherTerm,
  leaderLearnsLast,
  readIndexIsReplaced,
} from '../sim/scenarios/follower-commit.ts';
import {
  congestedLeaderStepsDown,
  lateRenewalBesideBacklog,
  leaderStaysIfAllAreSlow,
  slowLeaderTransfers,
  slownessFollowsTheLeader,
} from '../sim/scenarios/health.ts';
import {
  checkpointInFlight,
  cutAtEveryStage,
  cutOffFollowerReturns,
  demotedDuringClear,
  frequentLeaderChanges,
  longerOldLog,
  overtakenBySnapshot,
  peersCut,
  renewedDuringTransfer,
  renewedInTheLastSecond,
  requestsFromTwoBoots,
  stalledLeader,
  transferWhilePartitioned,
} from '../sim/scenarios/leadership.ts';
import {
  emptyLearner,
  emptyVoter,
  joinThroughStaleMember,
  removalRightAfterElection,
} from '../sim/scenarios/membership.ts';
import {
  abandonedSnapshot,
  corruptSnapshotSender,
  rejoinWhileWaiting,
  snapshotUnderWatches,
  sweepFromLostTerm,
} from '../sim/scenarios/rare.ts';
import {
  abandonedUnderLoad,
  followerAppliesFirst,
  renewalOutwaitsTtl,
  renewedAfterEachCheckpoint,
  renewedBeforeLeaderGrants,
  renewedBehindCheckpoint,
  renewedDuringLongCommand,
} from '../sim/scenarios/renewal.ts';
import { alarmChangesAfterRestart } from '../sim/scenarios/stored-alarm.ts';
import { corruptGroupBeforeOthers, powerFailsDuringWrites } from '../sim/scenarios/wal.ts';
import { formatIsRaisedFirst, newerBackendIsPreserved } from '../storage/format-scenarios.ts';
import { checkFreezeAcrossLeaders } from '../testing/freeze-scenario.ts';
import { forgedBoot, forgedRemoval } from '../transport/peer/impostor-scripts.ts';

/** Runs the scenario with the jitter of `seed`, and throws on a violation. It may return a promise. */
export type Scenario = (seed: number) => unknown;

export const scenarios: Readonly<Record<string, Scenario>> = {
  'peers-cut': peersCut,
  'cut-at-every-stage': cutAtEveryStage,
  'demoted-during-clear': demotedDuringClear,
  'cut-off-follower-returns': cutOffFollowerReturns,
  'stalled-leader': stalledLeader,
  'frequent-leader-changes': frequentLeaderChanges,
  'renewed-in-the-last-second': renewedInTheLastSecond,
  'renewed-during-long-command': renewedDuringLongCommand,
  'renewed-behind-checkpoint': renewedBehindCheckpoint,
  'renewed-after-each-checkpoint': renewedAfterEachCheckpoint,
  'follower-applies-first': followerAppliesFirst,
  'abandoned-under-load': abandonedUnderLoad,
  'renewal-outwaits-ttl': renewalOutwaitsTtl,
  'checkpoint-in-flight': checkpointInFlight,
  'transfer-while-partitioned': transferWhilePartitioned,
  'renewed-during-transfer': renewedDuringTransfer,
  'longer-old-log': longerOldLog,
  'overtaken-by-a-snapshot': overtakenBySnapshot,
  'alarm-changes-after-restart': alarmChangesAfterRestart,
  'follower-commits': checkFollowerCommits,
  'withheld-announcements': checkWithheldAnnouncements,
  'leader-learns-last': leaderLearnsLast,
  'read-index-is-replaced': readIndexIsReplaced,
  'disarm-through-follower': disarmThroughFollower,
  'forwarded-in-minority': forwardedInMinority,
  'forwarded-in-other-term': forwardedInOtherTerm,
  'renewed-before-leader-grants': renewedBeforeLeaderGrants,
  'leader-dies': leaderDies,
  'slow-leader': slowLeaderTransfers,
  'all-slow': leaderStaysIfAllAreSlow,
  'congested-leader': congestedLeaderStepsDown,
  'late-renewal-beside-backlog': lateRenewalBesideBacklog,
  'slowness-follows-the-leader': slownessFollowsTheLeader,
  'lagging-leader': checkLaggingLeader,
  'restarted-member': checkReturningMember,
  'locks-on-full-disk': (seed) => runUnusedLocks(BigInt(seed), undefined, 'full-disk'),
  'locks-on-isolated-member': (seed) => runUnusedLocks(BigInt(seed), undefined, 'isolate'),
  'locks-in-corrupt-alarm': (seed) => runUnusedLocks(BigInt(seed), undefined, 'corrupt-alarm'),
  'link-flaps': linkFlaps,
  'requests-from-two-boots': requestsFromTwoBoots,
  'abandoned-snapshot': abandonedSnapshot,
  'corrupt-snapshot-sender': corruptSnapshotSender,
  'sweep-from-lost-term': sweepFromLostTerm,
  'snapshot-under-watches': snapshotUnderWatches,
  'rejoin-while-waiting': rejoinWhileWaiting,
  'empty-learner': emptyLearner,
  'empty-voter': emptyVoter,
  'join-through-stale-member': joinThroughStaleMember,
  'removal-after-election': removalRightAfterElection,
  'only-unusable-data': onlyUnusableData,
  'growth-before-deadline': growthBeforeDeadline,
  ...recoveryScenarios,
  'stuck-learner': stuckLearner,
  'wrong-name': wrongName,
  'rename-without-removal': renameWithoutRemoval,
  'clock-steps-back': clockStepsBack,
  'survivor-is-down': survivorIsDown,
  'two-founders': twoFounders,
  'power-loss-after-founding': powerLossAfterFounding,
  'shorter-append': shorterAppend,
  'conflicting-appends': checkConflictingAppends,
  'corrupt-group-before-others': corruptGroupBeforeOthers,
  'power-fails-during-writes': powerFailsDuringWrites,
  'newer-backend-preserved': newerBackendIsPreserved,
  'format-raised-first': formatIsRaisedFirst,
  'frozen-across-leaders': checkFreezeAcrossLeaders,
  'lease-listing': checkLeaseListing,
  'leased-txns': checkTxnLeases,
  'auth-model': runAuthModel,
  'team-fills-space': fillSpace,
  'lease-cache-invalidation': checkLeaseCacheInvalidation,
  'permission-revoked': permissionRevoked,
  'password-changed': passwordChanged,
  'auth-reenabled': authReenabled,
  'forged-removal': forgedRemoval,
  'forged-boot': forgedBoot,
  ...threadScenarios,
  ...Object.fromEntries(modelCases.map((one) => [`model-${one.number}`, () => runModelCase(one)])),
};
