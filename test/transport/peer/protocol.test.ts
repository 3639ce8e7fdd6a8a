/** Which releases and data formats the peer handshake accepts. */
import { expect, test } from 'vitest';
import { newestDataFormat } from '../../../src/base/data-format.ts';
import { isSupportedPeerRelease, oldestPeerRelease, release } from '../../../src/base/release.ts';
import { readHello } from '../../../src/transport/peer/handshake/hello.ts';
import { startPair, TestMember, testCluster, unreachableUrl, until } from './member.ts';
import { encodePeerMessage } from './messages.ts';
import { encodeFrame, encodeHandshake, encodeHello, RawPeer } from './raw.ts';
import { startSilentMember } from './silent-member.ts';

const identity = 'e457100c000000000200000000000000010000000000000003070000000000000000';
const url = '0e687474703a2f2f6e323a32333830';
const restOf060 = '8080a0400400000000000000000261620101060000000000000001010101e80701';
const restOf070 = '000400000000000000000261620001060000000000000000000000e80700';
/** The hello of member 2, as each release encodes it. */
const hellos = {
  '0.1.0': Buffer.from(`4c48706565720d0a01${identity}`, 'hex'),
  '0.6.0': Buffer.from(`4c48706565720d0a02${identity}010805${url}05302e362e30${restOf060}`, 'hex'),
  '0.7.0': Buffer.from(`4c48706565720d0a02${identity}000900${url}05302e372e30${restOf070}`, 'hex'),
};
const remedy = `has met one of leasehold ${release}, which runs only beside ${oldestPeerRelease} or later; restart all older members with ${release}`;

test('the hello has the bytes of the previous release', () => {
  const hello = {
    ...{ clusterId: testCluster, member: 2n, target: 1n, boot: 3, token: 7n, earlierTokens: [6n], purpose: 'messages' },
    ...{ newestFormat: 9, url: 'http://n2:2380', release: '0.7.0', membershipVersion: 4 },
    ...{ challenge: undefined, proof: 'ab', clockMs: 1_000 },
  } as const;
  expect(readHello(hellos['0.7.0'])).toEqual(hello);
  expect(encodeHello(hello).subarray(9)).toEqual(hellos['0.7.0']);
});

test.each([
  ['0.6.9', false],
  ['0.7.0', true],
  ['0.10.0', true],
  ['1.0.0-rc.1', true],
  ['', false],
  ['latest', false],
])('release "%s" is supported: %s', (text, expected) => {
  expect(isSupportedPeerRelease(text)).toBe(expected);
});

test.each([
  ['0.1.0', 'a member of peer protocol 1'],
  ['0.6.0', 'a member of leasehold 0.6.0'],
] as const)('a dialer of %s is rejected with the remedy, on both sides', async (old, cause) => {
  const a = await TestMember.listening(1n, [{ member: 2n, url: unreachableUrl }]);
  a.peers.start(1);
  const dialer = new RawPeer(a.port).send(encodeFrame('hello', (to) => to.raw(hellos[old])));
  await dialer.whenClosed();
  const rejection = { reason: 'release', text: expect.stringContaining(`${cause} ${remedy}`) };
  expect([dialer.rejection, ...a.rejections]).toMatchObject([
    rejection,
    { ...rejection, rejectedSide: 'them', fatal: false },
  ]);
});

test('an older member that is dialed is rejected, and gets neither secrets nor messages', async () => {
  const old = await startSilentMember({ release: '0.6.0' });
  const a = await TestMember.listening(1n, [{ member: 2n, url: old.url }]);
  a.peers.start(1);
  a.sendNumber(2n, 1);
  await until('a rejection', () => a.rejections.length > 0);
  expect(a.rejections[0]).toMatchObject({ rejectedSide: 'them', member: 2n, text: expect.stringContaining(remedy) });
  await until('the link has the reason', () => a.outgoing(2n).rejection?.includes(remedy) === true);
  expect([a.outgoing(2n).up, old.frames, a.boots.recorded]).toEqual([false, [], []]);
});

test('raising the data format disconnects members that do not support it', async () => {
  const newestFormat = newestDataFormat - 1;
  const old = await startSilentMember({ newestFormat });
  let dataFormat = newestFormat;
  const a = await TestMember.listening(1n, [{ member: 2n, url: old.url }], {
    overrides: { dataFormat: () => dataFormat },
  });
  a.peers.start(1);
  const incoming = new RawPeer(a.port).send(encodeHandshake({ member: 2n, target: 1n, boot: 3, newestFormat }));
  await until('both ways', () => a.outgoing(2n).up && incoming.lastFrameType === 'hello');
  dataFormat = newestDataFormat;
  incoming.send(
    encodeFrame('message', (to) => to.raw(encodePeerMessage({ type: 'timeoutNow', from: 2n, to: 1n, term: 1 }))),
  );
  await incoming.whenClosed();
  expect(incoming.rejection?.text).toMatch(
    /^this cluster's data need leasehold \S+ or newer; member 2 .*: upgrade it$/,
  );
  a.sendNumber(2n, 1);
  await until('a local rejection', () => a.rejections.some(({ address }) => address === old.url));
  expect(a.outgoing(2n).up).toBe(false);
  expect([a.messages, old.frames.filter(({ type }) => type === 'message')]).toEqual([[], []]);
});

test('unknown trailing hello fields are ignored', async () => {
  const { b } = await startPair();
  const body = encodeHello({ purpose: 'ask', boot: 0 }).subarray(9);
  const longer = encodeFrame('hello', (to) => to.raw(Buffer.concat([body, Buffer.from('a later field')])));
  const query = new RawPeer(b.port).send(longer);
  await query.whenResponded();
  expect(query.frames.map(({ type }) => type)).toEqual(['hello', 'askAnswer']);
});
