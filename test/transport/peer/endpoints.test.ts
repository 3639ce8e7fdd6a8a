import type { LookupAddress } from 'node:dns';
import { expect, test } from 'vitest';
import { freePorts } from '../../../src/platform/free-ports.ts';
import type { PeerAddress } from '../../../src/transport/peer/address.ts';
import type { DnsLookup } from '../../../src/transport/peer/endpoints.ts';
import { type MemberOptions, proxyTo, TestMember, unreachableUrl, until } from './member.ts';

/** Resolves every host to the loopback address. */
class FakeDns {
  /** The hosts looked up, in order. */
  readonly lookups: string[] = [];
  waiting = 0;
  waitingMax = 0;
  /** Each lookup waits for this. */
  gate: () => Promise<void> = () => Promise.resolve();

  readonly lookup: DnsLookup = async (host) => {
    this.lookups.push(host);
    this.waitingMax = Math.max(this.waitingMax, ++this.waiting);
    try {
      await this.gate();
      return [{ address: '127.0.0.1', family: 4 } satisfies LookupAddress];
    } finally {
      this.waiting--;
    }
  };
}

const wait = (ms: number): Promise<void> => new Promise((resolve) => setTimeout(resolve, ms));
/** Shortens the five-second timeouts to 100 ms. */
const short = { connectMs: 100, handshakeMs: 100, fallbackDelayMs: 10 };

/** Members 1 and 2 that know each other by name. */
async function pairByName(dns: FakeDns, options: MemberOptions = {}) {
  const overrides = { lookup: dns.lookup, ...options.overrides };
  const a = await TestMember.listening(1n, [{ member: 2n, url: unreachableUrl }], { ...options, overrides });
  const b = await TestMember.listening(2n, [{ member: 1n, url: `http://n1.test:${a.port}` }], {
    ...options,
    overrides,
  });
  a.peers.setPeers([{ member: 2n, url: `http://n2.test:${b.port}` }]);
  return { a, b };
}

test('a lookup slower than the connect timeout still leads to a connection', async () => {
  const dns = new FakeDns();
  dns.gate = () => wait(350);
  const { a, b } = await pairByName(dns, { timings: short, fresh: true });
  // New members query each other first.
  const decisions = await Promise.all([a.peers.decideFirstStart(() => {}), b.peers.decideFirstStart(() => {})]);
  expect(decisions.map((decision) => decision?.type)).toEqual(['proceed', 'proceed']);
  a.peers.start(1);
  b.peers.start(1);
  await until('both links', () => a.outgoing(2n).up && b.outgoing(1n).up);
  expect(a.dnsWarnings).toEqual([
    expect.stringMatching(/^looking up n2\.test took 0\.\d s: check the DNS servers of this host$/),
  ]);
  // Two members, one peer each.
  expect(dns.waitingMax).toBe(2);
});

test('hanging lookups do not accumulate, and the cached address is used', async () => {
  const dns = new FakeDns();
  const { a, b } = await pairByName(dns, { timings: short });
  a.peers.start(1);
  b.peers.start(1);
  await until('the link', () => a.outgoing(2n).up);
  const lookups = dns.lookups.length;
  dns.gate = () => new Promise(() => {});
  for (let attempt = 1; attempt <= 3; attempt++) {
    // The peer drops its connections, which breaks the link.
    b.peers.setPeers([]);
    await until('broken', () => !a.outgoing(2n).up || a.outgoing(2n).reconnects >= attempt);
    b.peers.setPeers([{ member: 1n, url: `http://n1.test:${a.port}` }]);
    await until('reconnected by the last address', () => a.outgoing(2n).up && a.outgoing(2n).reconnects >= attempt);
  }
  expect(dns.lookups.slice(lookups).filter((host) => host === 'n2.test')).toHaveLength(1);
});

test('the cached address is used when a lookup fails', async () => {
  const dns = new FakeDns();
  const { a, b } = await pairByName(dns, { timings: short });
  a.peers.start(1);
  b.peers.start(1);
  await until('the link', () => a.outgoing(2n).up);
  dns.gate = () => Promise.reject(Object.assign(new Error('gone'), { code: 'ENOTFOUND' }));
  b.peers.setPeers([]);
  await until('broken', () => !a.outgoing(2n).up);
  b.peers.setPeers([{ member: 1n, url: `http://n1.test:${a.port}` }]);
  await until('reconnected', () => a.outgoing(2n).up);
  const warning = 'looking up n2.test failed (ENOTFOUND), using the cached address 127.0.0.1';
  expect(a.dnsWarnings).toEqual([`${warning}; correct its peer URL or the name servers`]);
});

/** Creates member 1 at an address that is known only from its hello. */
async function listenAtAdvertisedUrl(peers: readonly PeerAddress[]): Promise<TestMember> {
  const [port] = (await freePorts(1)) as [number];
  const member = new TestMember(1n, peers, { overrides: { url: `http://127.0.0.1:${port}` } });
  await member.listen(port);
  return member;
}

test('a member that has moved is dialed at its advertised URL', async () => {
  const hung = new FakeDns();
  hung.gate = () => new Promise(() => {});
  // The listed URL is unreachable, belongs to another cluster, or never resolves.
  const foreign = await TestMember.listening(1n, [{ member: 2n, url: unreachableUrl }], { clusterId: 5n });
  foreign.peers.start(1);
  for (const old of [unreachableUrl, foreign.address.url, 'http://n1.test:1']) {
    const other = await TestMember.listening(2n, [{ member: 1n, url: old }], {
      timings: { connectMs: 200 },
      overrides: { lookup: hung.lookup },
    });
    other.peers.start(1);
    const moved = await listenAtAdvertisedUrl([other.address]);
    moved.peers.start(2);
    await until(`found, not at ${old}`, () => other.outgoing(1n).up);
    other.sendNumber(1n, 7);
    await until('the message arrives', () => moved.receivedNumbers().includes(7));
    // The advertised URL survives a change to another wrong listed URL.
    other.peers.setPeers([{ member: 1n, url: 'http://127.0.0.1:2' }]);
    await until('found again', () => other.outgoing(1n).up);
    expect(other.rejections.every(({ fatal }) => !fatal)).toBe(true);
    await moved.peers.close();
  }
});

test('a fixed address is used instead of the advertised URL', async () => {
  const other = await TestMember.listening(2n, [{ member: 1n, url: unreachableUrl, fixed: true }]);
  other.peers.start(1);
  const moved = await listenAtAdvertisedUrl([other.address]);
  moved.peers.start(1);
  await until('it has connected', () => moved.outgoing(2n).up);
  for (let attempt = 1; attempt <= 3; attempt++) {
    other.sendNumber(1n, attempt);
    await until('an attempt that fails', () => other.outgoing(1n).droppedMessages === attempt);
  }
  expect(moved.receivedNumbers()).toEqual([]);
});

test('a member whose second URL has changed is dialed there, and its connection stays until it breaks', async () => {
  const a = await TestMember.listening(1n, []);
  const b = await TestMember.listening(2n, [a.address]);
  const [before, after] = [await proxyTo(b), await proxyTo(b)];
  const addressVia = ({ port }: { readonly port: number }): PeerAddress => {
    return { member: 2n, url: unreachableUrl, otherUrls: [`http://127.0.0.1:${port}`] };
  };
  a.peers.setPeers([addressVia(before)]);
  a.peers.start(1);
  b.peers.start(1);
  await until('the link', () => a.outgoing(2n).up);
  a.peers.setPeers([addressVia(after)]);
  expect(a.outgoing(2n)).toMatchObject({ up: true, reconnects: 0 });
  await before.close();
  await until('the link by the new URL', () => a.outgoing(2n).up && a.outgoing(2n).reconnects > 0);
});
