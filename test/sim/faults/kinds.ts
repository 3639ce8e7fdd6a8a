/**
 * Lists all fault kinds with their effects and parameters. The names are stored in fault plans and seed random streams,
 * so they cannot change. In them, `image` means the backend.
 */
export const faultKinds = [
  // Network.
  'isolate', // cuts all links of the target, including those to clients
  'peersCut', // cuts the target's peer links, but not its client links
  'deaf', // drops peer messages to the target
  'mute', // drops peer messages from the target
  'cutLink', // target -> params.to is cut
  'cutPair', // target <-> params.to is cut
  'halves', // partitions the members by the bits of params.mask
  'bridge', // like halves, but the target reaches both sides
  'ring', // each member reaches its two neighbours only
  'clientsCut', // no client reaches the target
  'clientCut', // client params.client reaches no member
  'lossy', // all links: params.loss, params.duplicate in percent
  'lossyLink', // like lossy, for target -> params.to
  'slow', // all links: delays up to params.delayMs
  'slowLink', // like slow, for target -> params.to
  'clog', // holds all traffic of the target until the fault ends
  'swizzle', // members are clogged one by one in one order and unclogged in another; params.order
  'reset', // the connections of the target with params.to break mid-message
  'lateData', // like reset, but data in flight arrives up to params.delayMs later
  'halfOpen', // params.to does not notice that its connection to the target broke, and its messages are lost
  'streamCut', // snapshot streams to and from the target break
  // Clocks and stalls. params.order on resume: 0 timers first in a turn of their own, 1 timers first, 2 messages first.
  'suspend', // pauses the target's process and its clock
  'stall', // pauses the target's process while its clock runs
  'stutter', // many short stalls: params.times of params.onMs
  'wallJump', // the wall clock jumps by params.byMs
  'rateStep', // the clock runs at params.off of the allowed deviation, in percent
  // Processes. The target is down for forMs. A crash at an event waits for occurrence number params.n.
  'crash',
  'crashBeforeTurn',
  'crashInTurn', // the turn runs, but its output is lost
  'crashAfterTurn',
  'crashInWrite', // during a WAL write
  'crashAfterSync', // after a WAL sync, before the node is notified
  'crashInImage', // during a backend write
  'crashInInstall', // a snapshot is being installed, before or after its commit point
  'crashAtRollover', // during a WAL write that starts a new segment
  'crashTwice', // crashes again params.againMs after the restart
  'rolling', // all members, one after the other
  'powerLoss', // all members at once
  'stop', // graceful shutdown
  'transfer', // transfers leadership to params.to, or to any member if that is -1
  // WAL.
  'slowDisk', // syncs take params.atLeastMs and up to params.upToMs more
  'diskStall', // syncs hang
  'diskError', // the params.n-th sync from now fails, the process exits
  'diskFull', // free space drops below the reserve
  'walFlip', // a bit of an older group flips; params.latent: found at the next start only
  'walFlipLast', // a bit of the last group flips
  'walMisdirect', // a sector was written over another one
  'walSegmentLost', // a segment file is gone
  // Backend.
  'imageError', // the params.n-th write from now fails, the process exits
  'imageLostSuffix', // the last batch is gone
  'imageLostMiddle', // a run of records is gone
  'imageWrong', // a bit of a record flips
  'imageUnreadable', // the backend cannot be opened or read
  'imageEmpty', // the backend is empty
  'imageOld', // the backend is rolled back by params.ageMs
  // Data directory.
  'dirOld', // the directory is rolled back by params.ageMs
  'dirGone', // the directory is deleted
  // The state in memory.
  'stateFlip', // a bit flips in the sums from which the digest is computed
  // Membership changes, requested by an operator.
  'addMember', // adds a member through the target, as a learner if params.learner is 1
  'removeMember', // the target is removed
  'replaceMember', // the target is down, removed, and another one added
  'changeTwice', // concurrently removes the target and adds a member, through two different members
  'moveMember', // the target comes back at another address, and its URL is corrected
  'joinerCrash', // adds a member that crashes once, at params.step of `joiningSteps`
  'joinerEmpty', // a learner loses its data directory
  'voterEmpty', // the target loses its data directory, if it is a voter
  // Users and roles, by an operator at the target.
  'authChange', // creates users, toggles authentication, or changes permissions
  // Leases, by an operator at the target.
  'freeze', // suspends lease expiry for params.ms, or resumes it if that is 0
  // Long commands.
  'slowApply', // the target applies one step every params.stepMs
  // Recovery.
  'bump', // the target proposes to skip to params.revision, as in a stored log of data format 6
] as const;

export type FaultKind = (typeof faultKinds)[number];
