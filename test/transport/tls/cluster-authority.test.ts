/** The CAs of a cluster file, and the connections that outlast a rotation. */
import { X509Certificate } from 'node:crypto';
import { EventEmitter } from 'node:events';
import { expect, test, vi } from 'vitest';
import { inquire } from '../../../src/transport/peer/inquiry.ts';
import { defaultTimings } from '../../../src/transport/peer/timings.ts';
import { newAuthority, newCertificate } from '../../../src/transport/tls/authority.ts';
import { CertificatePolicy, distrustEvent } from '../../../src/transport/tls/certificate-policy.ts';
import { ClusterAuthority } from '../../../src/transport/tls/cluster-authority.ts';

const [oldSecret, newSecret] = [1, 2].map((byte) => Buffer.alloc(32, byte).toString('base64url'));
const request = { purpose: 'client', name: 'app', hosts: [], days: 1 } as const;

test('the same secret always gives the same CA, and another port or epoch gives another', () => {
  const subjects = [
    ClusterAuthority.forClients([oldSecret]),
    ClusterAuthority.forMembers([oldSecret], 0),
    ClusterAuthority.forMembers([oldSecret], 1),
  ];
  // Computed with Python's `cryptography`. Existing files depend on these values.
  expect(subjects.map(({ issuers }) => [...issuers.keys()].join())).toEqual([
    'CN=leasehold clients 1d223cfb991110c9',
    'CN=leasehold members 0 53465629d89c758e',
    'CN=leasehold members 1 cafc1f2bed458bb8',
  ]);
});

test('the end of a rotation closes every connection whose certificate the new CA has not signed', () => {
  const [before, during, after] = [[oldSecret], [newSecret, oldSecret], [newSecret]].map(ClusterAuthority.forClients);
  const namesake = newAuthority([...after.issuers.keys()].join().slice('CN='.length), 1, Date.now());
  const policy = new CertificatePolicy({ requiresClientCert: true, hostsAllowed: [], namesAllowed: [] });
  policy.setIssuers(during.issuers);
  const pairs = [
    before.issue(request, Date.now()),
    during.issue(request, Date.now()),
    newCertificate(namesake, request, Date.now()),
  ];
  const listeners = pairs.map(({ cert }) => {
    const getPeerX509Certificate = () => new X509Certificate(cert);
    const socket = Object.assign(new EventEmitter(), {
      authorized: true,
      isSessionReused: () => false,
      getPeerX509Certificate,
      destroy() {},
    });
    policy.accept(socket, 'client');
    const listener = vi.fn();
    socket.on(distrustEvent, listener);
    return listener;
  });
  policy.setIssuers(after.issuers);
  expect(listeners.map(({ mock }) => mock.calls.length)).toEqual([1, 0, 1]);
});

test('a newcomer asks no URL without TLS', async () => {
  const inquiry = { type: 'status', name: 'a', id: 1n, url: 'https://a:2380', replaces: 0n };
  const answer = await inquire(
    'unix:///nonexistent/peer',
    inquiry,
    { timings: defaultTimings },
    new AbortController().signal,
  );
  expect(answer).toEqual({ state: 'unreachable', reason: 'its URL has no TLS' });
});
