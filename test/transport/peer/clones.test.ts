/** S6: a process that no peer reaches by dialing is never recorded or heard, so it cannot lock out the real member. */
import { expect, test } from 'vitest';
import { Prng } from '../../../src/base/prng.ts';
import type { HealthReport } from '../../../src/core/node/peer-message.ts';
import { freePorts } from '../../../src/platform/free-ports.ts';
import type { PeerAddress } from '../../../src/transport/peer/address.ts';
import type { PeerTimings } from '../../../src/transport/peer/timings.ts';
import { proxyTo, TestMember, until } from './member.ts';
import { anyMessageOfType } from './messages.ts';

const [firstToken, cloneToken, secondToken] = [0xan, 0xcn, 0xbn];
const urlOf = (port: number): string => `http://127.0.0.1:${port}`;

/**
 * Starts member 2, and boot 2 of member 1, whose listed URL is a proxy. `listed` overrides member 2's entry for
 * member 1.
 */
async function startMembers(listed: Partial<PeerAddress> = {}, timings: Partial<PeerTimings> = {}) {
  const [homePort = 0, otherPort = 0] = await freePorts(2);
  const inbound = await proxyTo({ port: homePort });
  const listedUrl = urlOf(inbound.port);
  const peer = await TestMember.listening(2n, [{ member: 1n, url: listedUrl, ...listed }], {
    timings: { logIntervalMs: 0, connectMs: 200, handshakeMs: 300, ...timings },
  });
  peer.peers.start(1, 1n);
  const outbound = await proxyTo(peer);
  const listen = async (port: number, url: string, peerUrl: string): Promise<TestMember> => {
    const member = new TestMember(1n, [{ member: 2n, url: peerUrl }], { timings, overrides: { url } });
    await member.listen(port);
    return member;
  };
  const listenAtHome = (): Promise<TestMember> => listen(homePort, listedUrl, urlOf(outbound.port));
  const original = await listenAtHome();
  original.peers.start(2, firstToken);
  await expectHeard(peer, original, 1);
  return {
    peer,
    original,
    listedUrl,
    /** They carry the original's connections. */
    proxies: [inbound, outbound],
    /** The original's next process, before it has loaded its data. */
    listenAtHome,
    async startClone(advertises: 'the listed URL' | 'its own URL', boot = 3, earlierTokens = [firstToken]) {
      const clone = await listen(
        otherPort,
        advertises === 'its own URL' ? urlOf(otherPort) : listedUrl,
        peer.address.url,
      );
      clone.peers.start(boot, cloneToken + BigInt(boot - 3), earlierTokens);
      return clone;
    },
  };
}

async function expectHeard(peer: TestMember, sender: TestMember, number: number): Promise<void> {
  await until(`message ${number} arrives`, () => {
    sender.sendNumber(2n, number);
    return peer.receivedNumbers().includes(number);
  });
}

async function stop(original: TestMember, peer: TestMember): Promise<void> {
  await original.peers.close();
  await until('both links are down', () => !peer.outgoing(1n).up && peer.peers.counters()[0]?.incoming.up === false);
}

/** Waits until the peer has warned twice of the clone, which keeps sending, and checks that it had no effect. */
async function expectIgnored(peer: TestMember, clone: TestMember): Promise<void> {
  peer.unconfirmedWarnings.length = 0;
  await until('two warnings', () => {
    clone.sendNumber(2n, 666);
    return peer.unconfirmedWarnings.length >= 2;
  });
  expect(peer.receivedNumbers()).not.toContain(666);
  expect(peer.boots.highestBoot(1n)).toBe(2);
}

/** Starts the original's next boot, and checks that it is accepted and the clone is rejected for good. */
async function expectReturn(peer: TestMember, restarted: TestMember, clone: TestMember): Promise<void> {
  restarted.peers.start(3, secondToken, [firstToken]);
  await expectHeard(peer, restarted, 2);
  await until('the clone is rejected', () => {
    clone.sendNumber(2n, 666);
    return clone.rejections.some(({ fatal }) => fatal);
  });
  expect(restarted.rejections.filter(({ fatal }) => fatal)).toEqual([]);
  expect(peer.receivedNumbers()).not.toContain(666);
}

test('a clone that starts while the original is down is ignored, and the original returns', async () => {
  const { peer, original, startClone, listenAtHome } = await startMembers();
  await stop(original, peer);
  const clone = await startClone('the listed URL');
  await expectIgnored(peer, clone);
  await expectReturn(peer, await listenAtHome(), clone);
});

test('a clone that starts after the original has restarted is rejected, and told where the member runs', async () => {
  const { peer, original, listedUrl, startClone, listenAtHome } = await startMembers();
  await stop(original, peer);
  const restarted = await listenAtHome();
  restarted.peers.start(3, secondToken, [firstToken]);
  await expectHeard(peer, restarted, 2);
  const clone = await startClone('its own URL');
  await until('a rejection', () => clone.rejections.some(({ fatal }) => fatal));
  expect(clone.rejections.at(-1)?.text).toBe(
    `member 1 was seen at start 3 (${listedUrl}) and comes with another start of that number: its data directory is an older copy, or a clone has run in its place; see docs/BACKUPS.md#clones`,
  );
  await expectHeard(peer, restarted, 3);
});

test.each(['the listed URL', 'its own URL'] as const)(
  'a clone that advertises %s and has briefly run beside the original is ignored, also after its restart',
  { tags: ['slow'] },
  async (advertises) => {
    // The original stops before its first regular ping, and long before the clone is rejected for good.
    const { peer, original, startClone, listenAtHome } = await startMembers(
      {},
      { pingMs: 1_000, idleTimeoutMs: 5_000 },
    );
    const clone = await startClone(advertises);
    await until('three attempts', () => peer.rejections.filter(({ text }) => text.includes('stop one')).length >= 3);
    await stop(original, peer);
    await expectIgnored(peer, clone);
    await clone.peers.close();
    const again = await startClone(advertises, 4, [cloneToken, firstToken]);
    await expectIgnored(peer, again);
    await expectReturn(peer, await listenAtHome(), again);
  },
);

test('a clone is not dialed at its own URL while the original loads its data', async () => {
  const { peer, original, startClone, listenAtHome } = await startMembers();
  await stop(original, peer);
  const restarted = await listenAtHome();
  const clone = await startClone('its own URL');
  await expectIgnored(peer, clone);
  await expectReturn(peer, restarted, clone);
});

test.each(['the listed URL', 'its own URL'] as const)(
  'a clone that advertises %s is ignored while the original is suspended',
  async (advertises) => {
    const { peer, original, proxies, startClone } = await startMembers();
    for (const proxy of proxies) proxy.stall();
    await until('its connection has ended', () => peer.peers.counters()[0]?.incoming.up === false);
    const clone = await startClone(advertises);
    await expectIgnored(peer, clone);
    for (const proxy of proxies) proxy.heal();
    await expectHeard(peer, original, 2);
    expect(original.rejections.filter(({ fatal }) => fatal)).toEqual([]);
  },
);

test('with a fixed address, a clone is not dialed at its own URL although the original is down', async () => {
  const { peer, original, startClone, listenAtHome } = await startMembers({ fixed: true });
  await stop(original, peer);
  const clone = await startClone('its own URL');
  await expectIgnored(peer, clone);
  await expectReturn(peer, await listenAtHome(), clone);
});

test('a copy that was dialed and heard is the member, and the directory that it replaced is rejected', async () => {
  const { peer, original, startClone, listenAtHome } = await startMembers();
  await stop(original, peer);
  const moved = await startClone('its own URL');
  await expectHeard(peer, moved, 2);
  await stop(moved, peer);
  const restarted = await listenAtHome();
  restarted.peers.start(3, secondToken, [firstToken]);
  await until('a rejection', () => restarted.rejections.some(({ fatal }) => fatal));
  expect(restarted.rejections.find(({ fatal }) => fatal)?.text).toContain(`was seen at start 3 (${moved.address.url})`);
});

test('over a one-way link only health reports arrive, and the connection is used once the link is repaired', async () => {
  const { peer, original, startClone } = await startMembers();
  await stop(original, peer);
  const unreached = await startClone('the listed URL');
  const report = anyMessageOfType(new Prng(1, 'health'), 'health', 1n, 2n) as HealthReport;
  await expectIgnored(peer, unreached);
  unreached.peers.send(2n, { ...report, appliedTerm: 7 });
  await until('the report', () => peer.messages.some(({ type }) => type === 'health'));
  expect(peer.messages.at(-1)).toEqual({ ...report, appliedTerm: undefined, space: undefined });
  peer.peers.setPeers([unreached.address]);
  await expectHeard(peer, unreached, 2);
  expect(unreached.outgoing(2n).reconnects).toBe(0);
});

test('a snapshot from a clone is rejected', async () => {
  const { peer, original, startClone } = await startMembers();
  await stop(original, peer);
  const clone = await startClone('the listed URL');
  const meta = { index: 1, term: 1, configuration: { voters: [1n, 2n], learners: [] } };
  const sent = await clone.peers.sendSnapshot({ from: 1n, to: 2n, term: 1, meta }, (async function* () {})());
  expect(sent).toMatchObject({ ok: false, reason: expect.stringContaining('was not reached at its peer URL') });
  expect([peer.receiver.log, peer.boots.highestBoot(1n)]).toEqual([[], 2]);
});
