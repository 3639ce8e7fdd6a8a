/** Scripted scenarios by name, each made for one kind of bug; they pass on the clean tree, and a mutant makes them fail. */
import { laterImageStays, sealComesFirst } from '../disk/format-scripts.ts';
import { saysNewer, saysRemoved } from '../peer/stranger-scripts.ts';
import { shorterAppend } from '../raft/shorter-append.ts';
import { countAgain, getsAnotherPassword, losesItsRange } from '../services/user-scripts.ts';
import { leaderDies, linkFlaps } from '../sim/failover-scripts.ts';
import { leaderStaysIfAllAreSlow, slowLeaderHandsOver, slownessFollowsTheLeader } from '../sim/health-scripts.ts';
import { modelCases, runModelCase } from '../sim/lease-model-cases.ts';
import { emptyLearner, emptyVoter, hastyRemoval, wordOfOne } from '../sim/member-scripts.ts';
import {
  comesBackWhileItWaits,
  flipInALeaderThatMustLend,
  leapUnderWatches,
  streamFailsForGood,
  sweepOfALostTerm,
} from '../sim/rare-scripts.ts';
import { followerAppliesFirst, renewedBehindCheckpoint, renewedDuringLongCommand } from '../sim/renewal-scripts.ts';
import {
  askedInTwoBoots,
  checkpointInFlight,
  cutAtEveryStage,
  cutOffFollowerReturns,
  handedOverAndCut,
  leadersComeAndGo,
  longerOldLog,
  overtakenBySnapshot,
  peersCut,
  renewedInTheLastSecond,
  stalledLeader,
} from '../sim/scripts.ts';
import { attachedBySomebodyElse, runRuled } from '../state/auth/ruled.ts';
import { leasedTxns } from '../state/leased-txns.ts';
import { listWhileTheyChange } from '../state/listed-leases.ts';
import { frozenAcrossLeaders } from '../testing/frozen.ts';

/** Runs the scenario with the jitter of `seed`, to the end of what it gives back. Throws what breaks. */
export type Scenario = (seed: number) => unknown;

export const scenarios: Readonly<Record<string, Scenario>> = {
  'peers-cut': peersCut,
  'cut-at-every-stage': cutAtEveryStage,
  'cut-off-follower-returns': cutOffFollowerReturns,
  'stalled-leader': stalledLeader,
  'leaders-come-and-go': leadersComeAndGo,
  'renewed-in-the-last-second': renewedInTheLastSecond,
  'renewed-during-long-command': renewedDuringLongCommand,
  'renewed-behind-checkpoint': renewedBehindCheckpoint,
  'follower-applies-first': followerAppliesFirst,
  'checkpoint-in-flight': checkpointInFlight,
  'handed-over-and-cut': handedOverAndCut,
  'longer-old-log': longerOldLog,
  'overtaken-by-a-snapshot': overtakenBySnapshot,
  'leader-dies': leaderDies,
  'slow-leader': slowLeaderHandsOver,
  'all-slow': leaderStaysIfAllAreSlow,
  'slowness-follows-the-leader': slownessFollowsTheLeader,
  'link-flaps': linkFlaps,
  'asked-in-two-boots': askedInTwoBoots,
  'stream-fails-for-good': streamFailsForGood,
  'flip-in-a-leader-that-must-lend': flipInALeaderThatMustLend,
  'sweep-of-a-lost-term': sweepOfALostTerm,
  'leap-under-watches': leapUnderWatches,
  'comes-back-while-it-waits': comesBackWhileItWaits,
  'empty-learner': emptyLearner,
  'empty-voter': emptyVoter,
  'word-of-one': wordOfOne,
  'hasty-removal': hastyRemoval,
  'shorter-append': shorterAppend,
  'later-image-stays': laterImageStays,
  'seal-comes-first': sealComesFirst,
  'frozen-across-leaders': frozenAcrossLeaders,
  'list-while-they-change': listWhileTheyChange,
  'leased-txns': leasedTxns,
  ruled: runRuled,
  'attached-by-somebody-else': attachedBySomebodyElse,
  'loses-its-range': losesItsRange,
  'gets-another-password': getsAnotherPassword,
  'count-again': countAgain,
  'says-removed': saysRemoved,
  'says-newer': saysNewer,
  ...Object.fromEntries(modelCases.map((one) => [`model-${one.number}`, () => runModelCase(one)])),
};
