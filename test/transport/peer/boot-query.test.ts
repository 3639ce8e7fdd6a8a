import { expect, test } from 'vitest';
import { type BootQueryResult, decideStart } from '../../../src/transport/peer/boot-query.ts';
import { MemoryBoots, TestMember, unreachableUrl, until } from './member.ts';

const unknown: BootQueryResult = { type: 'response', knownBoot: 0 };
const known: BootQueryResult = { type: 'response', knownBoot: 3 };
const unreachable: BootQueryResult = { type: 'unreachable', reason: 'ECONNREFUSED' };
const foreign: BootQueryResult = {
  type: 'rejected',
  rejection: { reason: 'clusterMismatch', text: 'cluster id mismatch' },
};
const busy: BootQueryResult = { type: 'rejected', rejection: { reason: 'busy', text: 'busy' } };

const tooOld: BootQueryResult = { type: 'rejected', rejection: { reason: 'release', text: 'too old' } };

const decisions: readonly [readonly (BootQueryResult | undefined)[], 'proceed' | 'wait' | 'refuse'][] = [
  [[], 'proceed'],
  [[unknown, unknown], 'proceed'],
  [[unknown, unreachable], 'wait'],
  [[undefined, unknown], 'wait'],
  [[busy, unknown], 'wait'],
  [[known, unknown], 'refuse'],
  [[known, unreachable], 'refuse'],
  [[tooOld, unknown], 'wait'],
  [[foreign, unknown], 'wait'],
  [[unknown, unknown, unknown, unreachable], 'wait'],
  [[unreachable], 'wait'],
  [[unknown], 'proceed'],
];

test.each(decisions)('responses %j: %s', (results, expected) => {
  const peers = results.map((_, i) => BigInt(i + 2));
  const outcomes = new Map(results.flatMap((result, i) => (result === undefined ? [] : [[BigInt(i + 2), result]])));
  expect(decideStart(1n, peers, outcomes as Map<bigint, BootQueryResult>).type).toBe(expected);
});

test('the error names the member, the boot and the remedy in one line', () => {
  const { text } = decideStart(0xabn, [2n], new Map([[2n, known]]));
  expect(text).toBe(
    'member ab is known to member 2 with data (start 3), but its data directory is empty: ' +
      'restore its data directory, or remove this member and add a new one (docs/OPERATING.md#changing-members)',
  );
  expect(decideStart(1n, [2n], new Map([[2n, unreachable]])).text).toContain('2 (ECONNREFUSED)');
});

test('a removed member without data is advised how to start a replacement', () => {
  const removed: BootQueryResult = { type: 'rejected', rejection: { reason: 'removed', text: 'member 1 was removed' } };
  const outcomes = new Map([2n, 3n].map((peer) => [peer, removed]));
  expect(decideStart(1n, [2n, 3n], outcomes)).toEqual({
    type: 'wait',
    misconfigured: true,
    text: 'the first start needs every member: member 1 was removed; start its replacement with --initial-cluster-state=existing',
  });
});

test('a cluster id mismatch advises comparing the flags', () => {
  expect(decideStart(1n, [2n], new Map([[2n, known]]))).toMatchObject({ flag: 'data-dir' });
  const text =
    'cluster id mismatch: member 2 is of cluster 7, member 1 of cluster 8; stop the one that does not belong there';
  const decided = decideStart(
    1n,
    [2n],
    new Map([[2n, { type: 'rejected', rejection: { reason: 'clusterMismatch', text } }]]),
  );
  expect(decided).toEqual({
    type: 'wait',
    misconfigured: true,
    text:
      'the first start needs every member: member 2 was started with another --initial-cluster or --initial-cluster-token ' +
      '(cluster id mismatch: member 2 is of cluster 7, member 1 of cluster 8); ' +
      'use identical values on all members; if that one was restored or migrated, do the same for this one',
  });
});

test('three new members that query each other concurrently form a cluster', async () => {
  const members = await Promise.all([1n, 2n, 3n].map((id) => TestMember.listening(id, [], { fresh: true })));
  for (const member of members) {
    member.peers.setPeers(members.filter((other) => other !== member).map((other) => other.address));
  }
  const decided = await Promise.all(members.map((member) => member.peers.decideFirstStart(() => {})));
  expect(decided.map((decision) => decision?.type)).toEqual(['proceed', 'proceed', 'proceed']);
});

test('two new members of three wait for the third, which may have the data of an earlier cluster', async () => {
  const b = await TestMember.listening(2n, [{ member: 1n, url: unreachableUrl }], { fresh: true });
  const a = await TestMember.listening(1n, [b.address, { member: 3n, url: unreachableUrl }], { fresh: true });
  const texts = [];
  const decided = a.peers.decideFirstStart((text) => texts.push(text));
  await until('a reason to wait', () => texts.length > 0);
  expect(texts[0]).toContain('the first start needs every member: waiting for a response from 3 (');
  await a.peers.close();
  expect(await decided).toBeUndefined();
});

test('a member that lost its data directory may not start if any peer knows it', async () => {
  const boots = new MemoryBoots();
  boots.boots.set(1n, 3);
  const b = await TestMember.listening(2n, [], { boots });
  b.peers.setPeers([
    { member: 1n, url: unreachableUrl },
    { member: 3n, url: unreachableUrl },
  ]);
  b.peers.start(7);
  const a = await TestMember.listening(1n, [b.address, { member: 3n, url: unreachableUrl }], { fresh: true });
  const decision = await a.peers.decideFirstStart(() => {});
  expect(decision?.type).toBe('refuse');
  expect(decision?.text).toContain('known to member 2 with data (start 3)');
  // A boot query does not record a boot.
  expect(boots.recorded).toEqual([]);
});

test('two empty members wait beside a member of another cluster', async () => {
  const other = await TestMember.listening(13n, [], { clusterId: 0xe7cdn });
  const b = await TestMember.listening(2n, [{ member: 1n, url: unreachableUrl }], { fresh: true });
  const a = await TestMember.listening(1n, [b.address, { ...other.address, member: 3n }], { fresh: true });
  const texts = [];
  void a.peers.decideFirstStart((text) => texts.push(text));
  await until('a reason to wait', () => texts.length > 0);
  expect(texts[0]).toContain('if that one was restored or migrated');
});

test('a peer that is still loading its data does not count as fresh', async () => {
  const boots = new MemoryBoots();
  const b = await TestMember.listening(2n, [{ member: 1n, url: unreachableUrl }], { boots, fresh: false });
  const waits: string[] = [];
  const a = await TestMember.listening(1n, [b.address], { fresh: true });
  const pending = a.peers.decideFirstStart((text) => void waits.push(text));
  await until('it waits', () => waits.length > 0);
  expect(waits).toEqual([
    'the first start needs every member: waiting for a response from 2 (member 2 has not read its data yet)',
  ]);
  // The peer has now loaded its data, and knows the asking member.
  boots.boots.set(1n, 4);
  b.peers.start(5);
  expect((await pending)?.type).toBe('refuse');
});

test('a member reports unreachable peers and proceeds once they respond', async () => {
  const waits: string[] = [];
  const b = new TestMember(2n, [{ member: 1n, url: unreachableUrl }], { fresh: true });
  const former = await TestMember.listening(9n, []);
  const port = former.port;
  await former.peers.close();
  const a = await TestMember.listening(1n, [{ member: 2n, url: `http://127.0.0.1:${port}` }], { fresh: true });
  const decided = a.peers.decideFirstStart((text) => void waits.push(text));
  await until('a reason to wait', () => waits.length === 1);
  expect(waits[0]).toContain('waiting for a response from 2 (');
  await b.listen(port);
  expect((await decided)?.type).toBe('proceed');
});

test('close aborts the boot queries', async () => {
  const a = await TestMember.listening(1n, [{ member: 2n, url: unreachableUrl }], { fresh: true });
  const decided = a.peers.decideFirstStart(() => {});
  await a.peers.close();
  expect(await decided).toBeUndefined();
});

test('S6: a member that asks whether it is outdated gets the verdict, even while another query is in flight', async () => {
  const boots = new MemoryBoots();
  boots.boots.set(1n, 3);
  const b = await TestMember.listening(2n, [{ member: 1n, url: unreachableUrl }], { boots });
  const a = await TestMember.listening(1n, []);
  b.peers.start(1);
  a.peers.start(2);
  void a.peers.askIfOutdated(2n, b.address.url);
  await a.peers.askIfOutdated(2n, b.address.url);
  expect(a.rejections).toContainEqual(expect.objectContaining({ rejectedSide: 'us', fatal: true }));
});
