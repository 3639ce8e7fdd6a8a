/** What a member does about its own state and others': one node whose peers the test plays. */
import { expect, test } from 'vitest';
import { compareEveryMs } from '../../src/base/limits.ts';
import type { PeerMessage } from '../../src/node/peer-message.ts';
import type { Command } from '../../src/state/command.ts';
import { Machine } from '../../src/state/machine.ts';
import type { Entry } from '../../src/store/entry.ts';
import type { ImageBatch } from '../../src/store/image.ts';
import { Watcher } from '../../src/watch/watcher.ts';
import { restored, voters } from '../raft/lone-member.ts';
import { ImageDouble } from '../state/image-double.ts';
import { commandEntry, LoneNode } from './lone-node.ts';

const other = 'f'.repeat(32);
const grant: Command = { type: 'grant', id: 7n, ttlMs: 60_000 };
const empty = (index: number, term: number): Entry => ({ index, term, kind: 'empty', payload: new Uint8Array(0) });
const ask = (index: number, term = 2): PeerMessage => ({ type: 'askDigest', from: 2n, to: 1n, term, index });
const differ = (index: number, digest = other, term = 2): PeerMessage => ({
  type: 'otherDigest',
  from: 2n,
  to: 1n,
  term,
  index,
  digest,
  agreed: true,
});

/** Follows member 2 in term 2, with entries 1 to 3 applied. */
const follower = (): LoneNode => new LoneNode().follow(2, [empty(2, 2), commandEntry(3, 2, grant, 3n, 1)], 3);

/** Leads in term 2, and has asked the others about entry 2, which it has applied. */
function leader(): { lone: LoneNode; tell: (from: bigint, digest: string) => void; own: string } {
  const lone = new LoneNode().lead().ack().tick();
  const asked = lone.last('askDigest');
  if (asked === undefined) throw new Error('nobody was asked');
  const { index, term } = asked;
  const tell = (from: bigint, digest: string): void => {
    lone.hear({ type: 'tellDigest', from, to: 1n, term, index, entryTerm: 2, digest }).tick();
  };
  return { lone, tell, own: lone.node.machine.digest() };
}

test('D6: a member tells its digest at exactly the index that is asked for: at once, or when it gets there, or never', () => {
  const lone = follower();
  expect(lone.hear(ask(3)).last('tellDigest')).toMatchObject({
    to: 2n,
    term: 2,
    index: 3,
    entryTerm: 2,
    digest: lone.node.machine.digest(),
  });
  lone.sent.length = 0;
  expect(lone.hear(ask(2)).last('tellDigest')).toBeUndefined();
  expect(lone.hear(ask(4, 1)).last('tellDigest')).toBeUndefined();
  lone.hear(ask(4)).follow(2, [empty(4, 2), commandEntry(5, 2, { type: 'revoke', id: 7n }, 3n, 2)], 5);
  const told = lone.last('tellDigest');
  expect(told).toMatchObject({ index: 4 });
  expect(told?.digest).not.toBe(lone.node.machine.digest());
});

test('D6: nobody takes itself for wrong but against what it told: not for another index, term or sender', () => {
  const lone = follower().hear(ask(3));
  const own = lone.node.machine.digest();
  for (const message of [differ(2), differ(3, own), differ(3, other, 1), { ...differ(3), from: 3n }])
    lone.hear(message);
  expect([lone.node.agreement.withheld, lone.findings]).toEqual([undefined, []]);
  const silent = follower().hear(differ(3));
  expect(silent.node.agreement.withheld).toBeUndefined();
});

test('D6: a member that is wrong refuses its clients, applies nothing more, and asks for an image', () => {
  const lone = follower().hear(ask(3));
  let notes = 0;
  lone.node.agreement.onWithheld = () => notes++;
  lone.barrier().propose(grant).ask('keepAlive', 7n).hear(differ(3));
  expect([lone.node.agreement.withheld, notes]).toEqual(['corrupt', 1]);
  // What the leader may have taken into the log has an unknown outcome.
  expect(lone.said().sort()).toEqual(['corrupt', 'corrupt', 'unknown']);
  expect(lone.barrier().propose(grant).ask('keepAlive', 7n).said()).toEqual(['corrupt', 'corrupt', 'corrupt']);
  lone.follow(2, [empty(4, 2)], 4);
  expect(lone.node.machine.appliedIndex).toBe(3);
  expect(lone.last('appendReply')).toMatchObject({ accepted: true, match: 4, needsSnapshot: true });
  lone.sent.length = 0;
  expect(lone.hear(ask(3)).last('tellDigest')).toBeUndefined();
  expect(lone.findings).toMatchObject([{ type: 'wrongHere', member: 1n, index: 3, majority: other }]);
});

test('D6: a leader has the alarm raised of whom most contradict, and tells it', () => {
  const { lone, tell, own } = leader();
  tell(3n, other);
  expect(lone.findings).toEqual([]);
  tell(2n, own);
  expect(lone.findings).toMatchObject([{ type: 'wrong', member: 3n, digest: other, majority: own }]);
  expect(lone.last('otherDigest')).toMatchObject({ to: 3n, digest: own });
  lone.tick().ack();
  expect(lone.node.machine.alarms.list()).toEqual([{ member: 3n, kind: 'corrupt' }]);
});

test('D6: every dispute has the members look at their memory, though only one a minute is logged', () => {
  const { lone, tell } = leader();
  const disputes = (): number => lone.sent.filter(({ type }) => type === 'otherDigest').length;
  for (const round of [1, 2]) {
    tell(2n, other);
    const untilMs = lone.nowMs + compareEveryMs;
    while (lone.nowMs <= untilMs) lone.ack().tick();
    expect(disputes()).toBe(round);
  }
  expect(lone.findings).toMatchObject([{ type: 'disputed' }]);
});

test('D6: a leader that is wrong itself gives way in that step, and has its alarm raised by the next one', () => {
  const { lone, tell } = leader();
  tell(3n, other);
  expect(lone.node.raft.role).toBe('leader');
  tell(2n, other);
  expect([lone.node.raft.role, lone.node.agreement.withheld]).toEqual(['follower', 'corrupt']);
  expect(lone.last('timeoutNow')).toBeDefined();
  const term = lone.node.raft.term + 1;
  lone.hear({ type: 'heartbeat', from: 2n, to: 1n, term, commit: 2, round: 0 }).tick();
  expect(lone.last('forwardCommands')).toMatchObject({ to: 2n, term });
});

/** The image of a member that applied entries up to 4, `commands` among them, as it arrives. */
function arriving(commands: readonly Command[], crowded: boolean) {
  const machine = new Machine();
  for (const entry of [...restored(3).entries, empty(2, 2)]) machine.apply(entry);
  for (const [at, command] of commands.entries()) machine.apply(commandEntry(3 + at, 2, command, 3n, at + 1));
  const image = new ImageDouble();
  image.write(machine.takeImageBatch() as ImageBatch);
  const meta = { index: machine.appliedIndex, term: 2, configuration: voters(3) };
  const head = { from: 2n, to: 1n, term: 2, meta };
  return { machine, input: { type: 'snapshotStaged', head, records: image.records(), crowded } as const };
}

test('D6: an alarm that stood in the image that came is not raised anew, even if an operator ended it at once', () => {
  const { lone, tell } = leader();
  tell(3n, other);
  tell(2n, other);
  const term = lone.node.raft.term + 1;
  lone.hear({ type: 'heartbeat', from: 2n, to: 1n, term, commit: 2, round: 0 }).tick();
  expect(lone.last('forwardCommands')).toBeDefined();
  const raised: Command = { type: 'alarm', action: 'activate', member: 1n, kind: 'corrupt' };
  const { input } = arriving([raised], false);
  lone.imageWritten();
  lone.node.enqueue({ ...input, head: { ...input.head, term } });
  lone.turn();
  expect(lone.node.machine.alarms.list()).toEqual([{ member: 1n, kind: 'corrupt' }]);
  lone.follow(term, [commandEntry(4, term, { ...raised, action: 'deactivate' }, 3n, 9)], 4);
  expect(lone.node.machine.alarms.list()).toEqual([]);
  lone.sent.length = 0;
  for (let ticks = 0; ticks < 5; ticks++) lone.tick();
  expect(lone.last('forwardCommands')).toBeUndefined();
});

test('D6: with the image of another a member serves again, though its wrong state was ahead, and whoever waited looks again', () => {
  const flags = { lease: 0n, prevKv: false, ignoreValue: false, ignoreLease: false };
  const put = { type: 'put', key: Buffer.from('k'), value: Buffer.from('v'), ...flags } as const;
  const lone = new LoneNode().follow(2, [empty(2, 2), commandEntry(3, 2, put, 3n, 1)], 3).hear(ask(3));
  let wakes = 0;
  const spec = {
    key: Buffer.from('other'),
    rangeEnd: new Uint8Array(0),
    startRevision: 0,
    noPut: false,
    noDelete: false,
  };
  expect(lone.node.hub.watch({ ...spec, prevKv: false }, () => wakes++)).toBeInstanceOf(Watcher);
  lone.hear(differ(3)).imageWritten();
  const { machine, input } = arriving([grant], false);
  lone.node.enqueue(input);
  lone.turn();
  expect(lone.node.machine.digest()).toBe(machine.digest());
  expect([lone.node.machine.revision, wakes, lone.node.agreement.withheld]).toEqual([1, 1, undefined]);
  expect(lone.findings.map(({ type }) => type)).toEqual(['wrongHere', 'renewed']);
  lone.propose(grant).follow(2, [commandEntry(4, 2, grant, 1n, 1)], 4);
  expect(lone.said()).toEqual(['outcome']);
});

test('a state that has no room beside the one that arrives goes first; nobody is served meanwhile, nobody is told that it was wrong', () => {
  const lone = follower();
  const { machine, input } = arriving([grant, { ...grant, id: 8n }], true);
  const withheld: unknown[] = [];
  lone.node.agreement.onWithheld = () => withheld.push(lone.node.agreement.withheld);
  lone.barrier();
  lone.node.enqueue(input);
  lone.turn();
  expect([withheld, lone.said()]).toEqual([['noLeader'], ['noLeader']]);
  expect(lone.node.machine.digest()).toBe(machine.digest());
  expect([lone.node.agreement.withheld, lone.findings]).toEqual([undefined, []]);
  // One that would be refused makes no room.
  const late = follower();
  late.node.enqueue(arriving([grant], true).input);
  late.turn();
  expect(late.node.machine.lessor.count).toBe(1);
});

test('K5: a member that starts without its image serves nobody until it has another', () => {
  const lone = new LoneNode({}, true).follow(2, [empty(2, 2), commandEntry(3, 2, grant, 3n, 1)], 3);
  lone.barrier();
  lone.turn();
  expect([lone.node.agreement.withheld, lone.said()]).toEqual(['noLeader', ['noLeader']]);
  lone.node.enqueue(arriving([grant], false).input);
  lone.turn();
  expect([lone.node.agreement.withheld, lone.findings]).toEqual([undefined, []]);
});
