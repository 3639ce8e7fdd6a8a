/** Peer links during a rotation of the cluster file's secret. */
import { createSecureContext } from 'node:tls';
import { expect, onTestFinished, test } from 'vitest';
import { memberServerName } from '../../../src/credentials/cluster-file.ts';
import { Scheduler } from '../../../src/platform/scheduler.ts';
import { TlsAcceptor } from '../../../src/transport/tls/acceptor.ts';
import { ClusterAuthority } from '../../../src/transport/tls/cluster-authority.ts';
import type { TlsMaterial } from '../../../src/transport/tls/material.ts';
import { proxyTo, TestMember, until } from './member.ts';

const [oldSecret, newSecret] = [1, 2].map((byte) => Buffer.alloc(32, byte).toString('base64url'));
const secretsAt = { before: [oldSecret], during: [newSecret, oldSecret], after: [newSecret] };
type Step = keyof typeof secretsAt;

function issue(step: Step): TlsMaterial {
  const authority = ClusterAuthority.forMembers(secretsAt[step], 0);
  const options = { ca: authority.ca, ...authority.issue({ purpose: 'host', name: 'a', hosts: [memberServerName] }) };
  const issued = { serverName: memberServerName, issuers: authority.issuers };
  return { incoming: options, outgoing: createSecureContext(options), expiryTimesMs: new Map(), warnings: [], issued };
}

async function startMember(id: bigint) {
  let material = issue('before');
  const settings = { prefix: 'peer-', requiresClientCert: true, hostsAllowed: [], namesAllowed: [] };
  const tls = await TlsAcceptor.open(settings, { info() {}, warn() {} }, new Scheduler(), false, async () => material);
  const member = new TestMember(id, [], { overrides: { tls }, timings: { idleTimeoutMs: 30_000 } });
  member.port = await member.peers.listen('127.0.0.1', 0, { plain: false, secure: true });
  onTestFinished(() => member.peers.close().then(() => tls.close()));
  const proxy = await proxyTo(member);
  const rotate = (step: Step): Promise<void> => {
    material = issue(step);
    return tls.reload();
  };
  return Object.assign(member, { proxy, rotate, url: `https://127.0.0.1:${proxy.port}` });
}

test('links move to new connections at the end of a rotation, and lose no message', async () => {
  const [a, b] = [await startMember(1n), await startMember(2n)];
  const directions = [
    [a, b],
    [b, a],
  ];
  for (const [from, to] of directions) {
    from.peers.setPeers([{ member: to.id, url: to.url }]);
    from.peers.start(1);
  }
  await until('both links up', () =>
    directions.every(([from, to]) => to.peers.counters()[0].incoming.up && from.outgoing(to.id).up),
  );
  for (const [, to] of directions) to.proxy.delay('up', 20);
  let sent = 0;
  const timer = setInterval(() => {
    for (const [from, to] of directions) from.sendNumber(to.id, sent);
    sent++;
  }, 1);
  onTestFinished(() => clearInterval(timer));

  await Promise.all([a.rotate('during'), b.rotate('during')]);
  // Only a stops trusting the connections. It has dialed one of them, and accepted the other.
  const countMoves = (): number[] => directions.map(([from, to]) => from.outgoing(to.id).reconnects);
  const before = countMoves();
  // A large message is still on its way when the new connection is ready.
  b.proxy.slow('up', 400_000);
  const commands = [new Uint8Array(200_000)];
  a.peers.send(b.id, { type: 'forwardCommands', from: a.id, to: b.id, term: 1, boot: 1, batch: 1, commands });
  await a.rotate('after');
  await until('both links have moved', () => countMoves().every((count, i) => count > before[i]));
  const next = sent;
  await until('the new links deliver', () => [a, b].every((each) => each.receivedNumbers().includes(next)));
  clearInterval(timer);
  await until('the last messages', () => [a, b].every((each) => each.receivedNumbers().includes(sent - 1)));
  const all = Array.from({ length: sent }, (_, i) => i);
  expect(b.messages.filter(({ type }) => type === 'forwardCommands')).toHaveLength(1);
  expect([a.lost, b.lost]).toEqual([[], []]);
  expect([a.receivedNumbers(), b.receivedNumbers()]).toEqual([all, all]);
});
