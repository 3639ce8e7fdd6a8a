/** Which client certificates each configuration accepts. The same table runs against leasehold and against etcd. */
import { get, type RequestOptions } from 'node:https';
import type { KeyPair } from '../../../src/transport/tls/authority.ts';
import { createCrl } from '../../support/revocation.ts';
import { chain, intermediate, issue, loopback, root } from './pki.ts';

interface CertificateCase {
  readonly title: string;
  /** The root by default. */
  readonly ca?: KeyPair;
  readonly crl?: Buffer;
  /** Further keys of `client-transport-security`, and of the top level. */
  readonly security?: object;
  readonly config?: object;
  readonly accepted: Readonly<Record<string, RequestOptions>>;
  readonly rejected: Readonly<Record<string, RequestOptions>>;
}

const server = issue('server', root, loopback);
const sibling = issue('sibling', root, { isCa: true });
const otherRoot = issue('other root', undefined, { isCa: true });
const expiredCa = issue('expired', root, { isCa: true, days: [-9, -1] });
const serverCa = issue('servers', root, { isCa: true, only: 'serverAuth' });
const app = issue('app', root);
const viaIntermediate = issue('app', intermediate);
const issueForHosts = (...hosts: string[]) => issue('other', root, { hosts });
const tls12 = (ciphers: string) => ({ ...app, maxVersion: 'TLSv1.2' as const, ciphers });

export const certificateCases: readonly CertificateCase[] = [
  {
    title: 'a root CA',
    accepted: { direct: app, 'with its intermediate': chain(viaIntermediate, intermediate) },
    rejected: {
      'no certificate': {},
      'without its intermediate': viaIntermediate,
      'another root': chain(issue('app', otherRoot), otherRoot),
      'self-signed': issue('app', undefined),
      expired: issue('app', root, { days: [-9, -1] }),
      'not valid yet': issue('app', root, { days: [1, 9] }),
      'server only': issue('app', root, { only: 'serverAuth' }),
      'issued by a leaf': chain(issue('admin', app), app),
    },
  },
  {
    title: 'an intermediate CA alone',
    ca: intermediate,
    accepted: { leaf: viaIntermediate, 'full chain': chain(viaIntermediate, intermediate, root) },
    rejected: {
      'issued by the root': chain(app, root),
      'issued by a sibling': chain(issue('app', sibling), sibling, root),
      'issued by a namesake': issue('app', issue('intermediate', undefined, { isCa: true })),
    },
  },
  {
    title: 'a bundle of CAs',
    ca: chain(otherRoot, expiredCa, serverCa, intermediate),
    accepted: { first: issue('app', otherRoot), last: viaIntermediate },
    rejected: { 'expired CA': issue('app', expiredCa), 'CA for servers': issue('app', serverCa) },
  },
  {
    title: 'allowed-cn',
    security: { 'allowed-cn': ['app', 'Billing, Inc+é'] },
    accepted: {
      exact: app,
      'with another DNS name': issue('app', root, { hosts: ['db.example'] }),
      'special characters': issue('Billing, Inc+é', root),
      'last of two': issue(['other', 'app'], root),
    },
    rejected: {
      'only as DNS name': issueForHosts('app'),
      'upper case': issue('APP', root),
      'part before the comma': issue('Billing', root),
      'first of two': issue(['app', 'other'], root),
      'no common name': issue([], root),
      untrusted: issue('app', otherRoot),
    },
  },
  {
    title: 'an empty allowed-cn',
    security: { 'allowed-cn': [''] },
    accepted: { nameless: issue([], root) },
    rejected: { app },
  },
  {
    title: 'allowed-hostname',
    security: { 'allowed-hostname': ['app.db.example', 'web.local.', '.corp.example', '10.0.0.1', '[fd00::1]'] },
    accepted: {
      exact: issueForHosts('x.example', 'app.db.example'),
      'upper case': issueForHosts('APP.db.example'),
      wildcard: issueForHosts('*.db.example'),
      'short wildcard': issueForHosts('*.local'),
      IPv4: issueForHosts('10.0.0.1'),
      IPv6: issueForHosts('fd00::1'),
    },
    rejected: {
      'only as common name': issue('app.db.example', root),
      'partial wildcard': issueForHosts('a*.db.example'),
      'wildcard for two labels': issueForHosts('*.example'),
      subdomain: issueForHosts('x.corp.example'),
      'within another name': issueForHosts('x, DNS:app.db.example, DNS:y'),
      'another address': issueForHosts('10.0.0.2'),
    },
  },
  {
    title: 'a CRL',
    crl: createCrl(app, intermediate),
    accepted: { 'not listed': issueForHosts('app') },
    rejected: {
      listed: app,
      'issuer listed': chain(viaIntermediate, intermediate),
      'issuer listed, after its expired predecessor': chain(
        viaIntermediate,
        issue('intermediate', root, { isCa: true, days: [-9, -1] }),
        intermediate,
      ),
    },
  },
  {
    title: 'tls-min-version',
    config: { 'tls-min-version': 'TLS1.3' },
    accepted: { 'TLS 1.3': app },
    rejected: { 'TLS 1.2': { ...app, maxVersion: 'TLSv1.2' } },
  },
  {
    title: 'tls-max-version and cipher-suites',
    config: {
      'tls-max-version': 'TLS1.2',
      'cipher-suites': ['TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256', 'TLS_RSA_WITH_3DES_EDE_CBC_SHA'],
    },
    accepted: { listed: tls12('ECDHE-ECDSA-AES128-GCM-SHA256') },
    rejected: { 'not listed': tls12('ECDHE-ECDSA-AES256-GCM-SHA384'), 'TLS 1.3': { ...app, minVersion: 'TLSv1.3' } },
  },
];

/** The TLS part of a configuration file. */
export function buildConfig(
  { ca = root, crl, security, config }: CertificateCase,
  save: (data: string | Buffer) => string,
) {
  const files = { 'cert-file': save(server.cert), 'key-file': save(server.key), 'trusted-ca-file': save(ca.cert) };
  return {
    'client-transport-security': { ...files, ...security },
    ...(crl && { ClientTLSInfo: { CRLFile: save(crl) } }),
    ...config,
  };
}

/** The names of the case's clients that get an HTTP response. There is no timeout, so silence fails the test. */
export async function acceptedBy(port: number, { accepted, rejected }: CertificateCase): Promise<string[]> {
  const names: string[] = [];
  for (const [name, options] of Object.entries({ ...accepted, ...rejected })) {
    await new Promise((resolve) => {
      get({ host: '127.0.0.1', port, path: '/version', ca: root.cert, agent: false, ...options }, (response) => {
        names.push(name);
        resolve(response.resume());
      }).on('error', resolve);
    });
  }
  return names;
}
