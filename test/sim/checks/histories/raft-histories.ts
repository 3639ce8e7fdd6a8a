/** Legal and illegal Raft histories: R1 to R10, R12, R14 to R16. */
import type { Message } from '../../../../src/core/raft/message.ts';
import { entry, FakeCluster, type FakeMember } from './fake-cluster.ts';
import type { HistoryCase } from './scenario.ts';

function bad(name: string, expected: string, run: (cluster: FakeCluster) => void): HistoryCase {
  return { name, expected, run: () => run(new FakeCluster()) };
}

function legal(name: string, run: (cluster: FakeCluster) => void): HistoryCase {
  return bad(name, 'legal', run);
}

const campaign = { lastIndex: 1, lastTerm: 1, transfer: false };

function preVoteGrant(from: FakeMember, to: FakeMember, term: number): Message {
  return { type: 'preVoteReply', from: from.id, to: to.id, term, granted: true };
}

function accept(from: FakeMember, to: FakeMember, match: number): Message {
  const rest = { accepted: true, hintIndex: 0, hintTerm: 0, needsSnapshot: false, round: 0 };
  return { type: 'appendReply', from: from.id, to: to.id, term: from.term, match, ...rest };
}

/** The third member persists and sends a vote for `to`. */
function castVote({ three, messages }: FakeCluster, to: FakeMember, term: number): void {
  three.enterTerm(term, to.id);
  messages.sent({ type: 'voteReply', from: three.id, to: to.id, term, granted: true }, three);
}

/** Elects the first member and commits the first entry of its term. */
function establishLeader(cluster: FakeCluster): FakeMember {
  cluster.elect(cluster.one, 2);
  cluster.follow(cluster.two, cluster.one);
  cluster.commitTo(cluster.one, 2);
  return cluster.one;
}

export const badRaftHistories: readonly HistoryCase[] = [
  bad('two leaders in a term', 'R1', (cluster) => {
    cluster.elect(cluster.one, 2);
    cluster.elect(cluster.two, 2);
  }),
  bad('two votes of one member in a term', 'R1', (cluster) => {
    castVote(cluster, cluster.one, 2);
    castVote(cluster, cluster.two, 2);
  }),
  bad('a member starts without the vote that its disk holds', 'R1', (cluster) => {
    cluster.three.enterTerm(2, cluster.one.id);
    cluster.three.vote = 0n;
    cluster.raft.booted(cluster.three);
  }),
  bad('a membership change before the leader commits in its term', 'R15', (cluster) => {
    cluster.elect(cluster.one, 2);
    cluster.one.reconfigure([1n, 2n]);
    cluster.turn(cluster.one);
  }),
  bad('a membership change before the previous one is committed', 'R15', (cluster) => {
    establishLeader(cluster).reconfigure([1n, 2n, 3n], [4n]);
    cluster.turn(cluster.one);
    cluster.one.reconfigure([1n, 2n], [4n]);
    cluster.turn(cluster.one);
  }),
  bad('two voters are removed at once', 'R15', (cluster) => {
    establishLeader(cluster).reconfigure([1n]);
    cluster.turn(cluster.one);
  }),
  bad('a voter is added without being a learner', 'R16', (cluster) => {
    establishLeader(cluster).reconfigure([1n, 2n, 3n, 4n]);
    cluster.turn(cluster.one);
  }),
  bad('a voter restarts with an empty directory', 'R16', (cluster) => {
    cluster.three.wipe();
    cluster.raft.booted(cluster.three);
  }),
  bad('a learner is promoted after losing its directory', 'R16', (cluster) => {
    establishLeader(cluster).reconfigure([1n, 2n, 3n], [4n]);
    cluster.turn(cluster.one);
    cluster.raft.written([entry(3, 2)], cluster.one);
    cluster.one.disk = [...cluster.one.log];
    cluster.follow(cluster.two, cluster.one);
    cluster.one.followers = [{ member: 4n, match: 3, next: 4 }];
    cluster.commitTo(cluster.one, 3);
    const four = cluster.addMember();
    cluster.one.reconfigure([1n, 2n, 3n, 4n]);
    cluster.turn(cluster.one);
    four.enterTerm(3, 2n);
    cluster.messages.sent({ type: 'voteReply', from: 4n, to: 2n, term: 3, granted: true }, four);
  }),
  bad('a leader truncates its log', 'R2', (cluster) => {
    cluster.elect(cluster.one, 2);
    cluster.append(cluster.one, 2, 'x');
    cluster.turn(cluster.one);
    cluster.one.log.pop();
    cluster.turn(cluster.one);
  }),
  bad('two entries of one index and term', 'R3', (cluster) => {
    cluster.raft.written([entry(2, 2, 'x')], cluster.one);
    cluster.raft.written([entry(2, 2, 'y')], cluster.two);
  }),
  bad('one entry has two different predecessors', 'R3', (cluster) => {
    cluster.one.log.push(1);
    cluster.two.log.push(2);
    cluster.raft.written([entry(3, 3, 'x')], cluster.one);
    cluster.raft.written([entry(3, 3, 'x')], cluster.two);
  }),
  bad('split brain: a new leader lacks what was committed', 'R4', (cluster) => {
    cluster.elect(cluster.one, 2);
    cluster.follow(cluster.two, cluster.one);
    cluster.commitTo(cluster.one, 2);
    cluster.elect(cluster.three, 3);
  }),
  bad('two entries are applied at one index', 'R5', (cluster) => {
    cluster.elect(cluster.one, 2);
    cluster.follow(cluster.two, cluster.one);
    cluster.commitTo(cluster.one, 2);
    cluster.raft.applied(entry(2, 1, 'other'));
  }),
  bad('acknowledged before it is durable', 'R6', (cluster) => {
    cluster.elect(cluster.one, 2);
    cluster.follow(cluster.two, cluster.one);
    cluster.two.disk.pop();
    cluster.messages.sent(accept(cluster.two, cluster.one, 2), cluster.two);
  }),
  bad('entries that are not on disk count as synced', 'R6', (cluster) => {
    cluster.two.log = [0, 1, 1, 1];
    cluster.two.persistedIndex = 3;
    cluster.turn(cluster.two);
  }),
  bad('a follower acknowledges conflicting entries', 'R9', (cluster) => {
    cluster.two.log = [0, 1, 1, 1];
    cluster.two.disk = [...cluster.two.log];
    cluster.elect(cluster.one, 2);
    cluster.two.enterTerm(2);
    cluster.messages.sent(accept(cluster.two, cluster.one, 3), cluster.two);
  }),
  bad('a vote before it is durable', 'R6', (cluster) => {
    cluster.two.term = 2;
    cluster.messages.sent({ type: 'voteReply', from: 2n, to: 1n, term: 2, granted: true }, cluster.two);
  }),
  bad('a commit without a quorum of disks', 'R7', (cluster) => {
    cluster.elect(cluster.one, 2);
    cluster.commitTo(cluster.one, 2);
  }),
  bad('applied before any leader committed it', 'R7', (cluster) => cluster.raft.applied(entry(2, 2, 'x'))),
  bad('Figure 8: an old term is committed by counting', 'R8', (cluster) => {
    cluster.elect(cluster.one, 2);
    cluster.follow(cluster.two, cluster.one);
    cluster.elect(cluster.one, 4);
    cluster.commitTo(cluster.one, 2);
  }),
  bad('a late response lowers a match index', 'R9', (cluster) => {
    cluster.elect(cluster.one, 2);
    cluster.one.followers = [{ member: 2n, match: 2, next: 3 }];
    cluster.turn(cluster.one);
    cluster.one.followers = [{ member: 2n, match: 1, next: 3 }];
    cluster.turn(cluster.one);
  }),
  bad('a duplicate append truncates a matching log', 'R9', (cluster) => {
    cluster.two.log = [0, 1, 1, 1];
    cluster.two.disk = [...cluster.two.log];
    cluster.turn(cluster.two);
    const again = { prevIndex: 1, prevTerm: 1, entries: [entry(2, 1)], commit: 1, round: 0 };
    cluster.messages.stepping({ type: 'append', from: 1n, to: 2n, term: 1, ...again }, cluster.two, cluster.nowMs);
    cluster.two.log.pop();
    cluster.turn(cluster.two);
  }),
  bad('an isolated member campaigns without a pre-vote quorum', 'R10', (cluster) => {
    cluster.three.enterTerm(9, 3n);
    cluster.three.role = 'candidate';
    cluster.messages.sent({ type: 'vote', from: 3n, to: 1n, term: 9, ...campaign }, cluster.three);
  }),
  bad('a member with an active leader grants a pre-vote', 'R10', (cluster) => {
    cluster.elect(cluster.one, 2);
    cluster.follow(cluster.two, cluster.one);
    cluster.messages.stepping(
      { type: 'heartbeat', from: 1n, to: 2n, term: 2, commit: 1, round: 0 },
      cluster.two,
      cluster.nowMs,
    );
    cluster.turn(cluster.two);
    cluster.messages.stepping({ type: 'preVote', from: 3n, to: 2n, term: 3, ...campaign }, cluster.two, cluster.nowMs);
    cluster.messages.sent(preVoteGrant(cluster.two, cluster.three, 3), cluster.two);
  }),
  bad('a member grants a pre-vote after its leader has reconnected', 'R10', (cluster) => {
    cluster.elect(cluster.one, 2);
    cluster.follow(cluster.two, cluster.one);
    cluster.messages.linkLost(1n, 2n);
    cluster.messages.stepping(
      { type: 'heartbeat', from: 1n, to: 2n, term: 2, commit: 1, round: 0 },
      cluster.two,
      cluster.nowMs,
    );
    cluster.messages.stepping({ type: 'preVote', from: 3n, to: 2n, term: 3, ...campaign }, cluster.two, cluster.nowMs);
    cluster.messages.sent(preVoteGrant(cluster.two, cluster.three, 3), cluster.two);
  }),
  bad(
    'a member grants a pre-vote although its leader reports that it leads',
    'R10',
    grantAfterReport({ from: 1n, term: 2, leader: 1n }),
  ),
  bad(
    'a member grants a pre-vote after a report from an earlier term',
    'R10',
    grantAfterReport({ from: 1n, term: 1, leader: 0n }),
  ),
  bad(
    'a member grants a pre-vote because another follower has no leader',
    'R10',
    grantAfterReport({ from: 3n, term: 2, leader: 0n }),
  ),
  bad('a read is confirmed by a round that began before it', 'R12', (cluster) => {
    cluster.elect(cluster.one, 2);
    cluster.messages.sent({ type: 'heartbeat', from: 1n, to: 2n, term: 2, commit: 1, round: 5 }, cluster.one);
    cluster.messages.stepping(
      { type: 'roundRequest', from: 3n, to: 1n, term: 2, boot: 4, context: 77 },
      cluster.one,
      cluster.nowMs,
    );
    const echo = { type: 'heartbeatReply', from: 2n, to: 1n, term: 2, round: 5, needsSnapshot: false } as const;
    cluster.messages.stepping(echo, cluster.one, cluster.nowMs);
    cluster.messages.sent(
      { type: 'roundReply', from: 1n, to: 3n, term: 2, boot: 4, context: 77, index: 2 },
      cluster.one,
    );
  }),
  bad('an entry is appended during a leadership transfer', 'R14', (cluster) => {
    cluster.elect(cluster.one, 2);
    cluster.one.leadTransferee = 2n;
    cluster.messages.sent({ type: 'timeoutNow', from: 1n, to: 2n, term: 2 }, cluster.one);
    cluster.turn(cluster.one);
    cluster.append(cluster.one, 2, 'x');
    cluster.turn(cluster.one);
  }),
];

export const legalRaftHistories: readonly HistoryCase[] = [
  legal('a vote is repeated, and another is cast in the next term', (cluster) => {
    castVote(cluster, cluster.one, 2);
    castVote(cluster, cluster.one, 2);
    castVote(cluster, cluster.two, 3);
  }),
  legal('a follower acknowledges only the prefix before its conflicting entries', (cluster) => {
    cluster.two.log = [0, 1, 1, 1];
    cluster.two.disk = [...cluster.two.log];
    cluster.elect(cluster.one, 2);
    cluster.two.enterTerm(2);
    cluster.messages.sent(accept(cluster.two, cluster.one, 1), cluster.two);
  }),
  legal('an entry of an old term is committed together with one of the new term', (cluster) => {
    cluster.elect(cluster.one, 2);
    cluster.follow(cluster.two, cluster.one);
    cluster.elect(cluster.one, 4);
    cluster.follow(cluster.two, cluster.one);
    cluster.commitTo(cluster.one, 3);
    cluster.commitTo(cluster.two, 3);
    cluster.raft.applied(entry(2, 2));
  }),
  legal('a deposed leader loses a tail that nobody else had', (cluster) => {
    cluster.elect(cluster.one, 2);
    cluster.append(cluster.one, 2, 'x');
    cluster.append(cluster.one, 2, 'y');
    cluster.turn(cluster.one);
    cluster.elect(cluster.two, 3);
    cluster.follow(cluster.three, cluster.two);
    cluster.commitTo(cluster.two, 2);
    cluster.one.role = 'follower';
    const over = { prevIndex: 1, prevTerm: 1, entries: [entry(2, 3)], commit: 2, round: 0 };
    cluster.messages.stepping({ type: 'append', from: 2n, to: 1n, term: 3, ...over }, cluster.one, cluster.nowMs);
    cluster.follow(cluster.one, cluster.two);
    cluster.commitTo(cluster.one, 2);
  }),
  legal('a leader commits on two other disks while its own is slow', (cluster) => {
    cluster.elect(cluster.one, 2);
    cluster.follow(cluster.two, cluster.one);
    cluster.follow(cluster.three, cluster.one);
    cluster.one.disk.pop();
    cluster.commitTo(cluster.one, 2);
  }),
  legal('a campaign after a pre-vote quorum, and one after timeoutNow', (cluster) => {
    cluster.messages.stepping(preVoteGrant(cluster.two, cluster.one, 2), cluster.one, cluster.nowMs);
    cluster.one.enterTerm(2, 1n);
    cluster.messages.sent({ type: 'vote', from: 1n, to: 2n, term: 2, ...campaign }, cluster.one);
    cluster.elect(cluster.one, 2);
    cluster.follow(cluster.two, cluster.one);
    cluster.messages.stepping({ type: 'timeoutNow', from: 1n, to: 2n, term: 2 }, cluster.two, cluster.nowMs);
    cluster.two.enterTerm(3, 2n);
    cluster.messages.sent({ type: 'vote', from: 2n, to: 3n, term: 3, ...campaign, transfer: true }, cluster.two);
  }),
  legal('a pre-vote is granted after the leader has timed out', (cluster) => {
    cluster.elect(cluster.one, 2);
    cluster.follow(cluster.two, cluster.one);
    cluster.messages.stepping(
      { type: 'heartbeat', from: 1n, to: 2n, term: 2, commit: 1, round: 0 },
      cluster.two,
      cluster.nowMs,
    );
    cluster.nowMs += 1_000;
    cluster.turn(cluster.two);
    cluster.messages.stepping({ type: 'preVote', from: 3n, to: 2n, term: 3, ...campaign }, cluster.two, cluster.nowMs);
    cluster.messages.sent(preVoteGrant(cluster.two, cluster.three, 3), cluster.two);
  }),
  legal('a disconnect, a granted pre-vote and a late heartbeat occur in one turn', (cluster) => {
    cluster.elect(cluster.one, 2);
    cluster.follow(cluster.two, cluster.one);
    const heartbeat: Message = { type: 'heartbeat', from: 1n, to: 2n, term: 2, commit: 1, round: 0 };
    cluster.messages.stepping(heartbeat, cluster.two, cluster.nowMs);
    cluster.turn(cluster.two);
    cluster.messages.linkLost(1n, 2n);
    cluster.messages.stepping({ type: 'preVote', from: 3n, to: 2n, term: 3, ...campaign }, cluster.two, cluster.nowMs);
    cluster.messages.stepping(heartbeat, cluster.two, cluster.nowMs);
    cluster.messages.sent(preVoteGrant(cluster.two, cluster.three, 3), cluster.two);
  }),
  legal(
    'a member grants a pre-vote after its leader has stepped down',
    grantAfterReport({ from: 1n, term: 2, leader: 0n }),
  ),
  legal('a later round confirms a read, and appends resume after a failed transfer', (cluster) => {
    cluster.elect(cluster.one, 2);
    cluster.messages.stepping(
      { type: 'roundRequest', from: 3n, to: 1n, term: 2, boot: 4, context: 77 },
      cluster.one,
      cluster.nowMs,
    );
    cluster.messages.sent({ type: 'heartbeat', from: 1n, to: 2n, term: 2, commit: 1, round: 1 }, cluster.one);
    const echo = { type: 'heartbeatReply', from: 2n, to: 1n, term: 2, round: 1, needsSnapshot: false } as const;
    cluster.messages.stepping(echo, cluster.one, cluster.nowMs);
    cluster.messages.sent(
      { type: 'roundReply', from: 1n, to: 3n, term: 2, boot: 4, context: 77, index: 2 },
      cluster.one,
    );
    cluster.one.leadTransferee = 2n;
    cluster.messages.sent({ type: 'timeoutNow', from: 1n, to: 2n, term: 2 }, cluster.one);
    cluster.turn(cluster.one);
    cluster.one.leadTransferee = 0n;
    cluster.append(cluster.one, 2, 'x');
    cluster.turn(cluster.one);
  }),
];

/**
 * In one turn, a follower of member 1 in term 2 receives a health report, a pre-vote that it grants, and a delayed
 * heartbeat.
 */
function grantAfterReport(report) {
  return (cluster) => {
    cluster.elect(cluster.one, 2);
    cluster.follow(cluster.two, cluster.one);
    const heartbeat = { type: 'heartbeat', from: 1n, to: 2n, term: 2, commit: 1, round: 0 };
    cluster.messages.stepping(heartbeat, cluster.two, cluster.nowMs);
    cluster.turn(cluster.two);
    cluster.messages.healthReported(report, 2n);
    cluster.messages.stepping({ type: 'preVote', from: 3n, to: 2n, term: 3, ...campaign }, cluster.two, cluster.nowMs);
    cluster.messages.stepping(heartbeat, cluster.two, cluster.nowMs);
    cluster.messages.sent(preVoteGrant(cluster.two, cluster.three, 3), cluster.two);
  };
}
