/**
 * Tests server verification, client certificates and TLS error messages against a real etcd.
 * @module-tag etcd
 */
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { Client, LeaseError } from '../../../src/client/client.ts';
import type { TlsOptions } from '../../../src/client/transport/grpc-channel.ts';
import { freePorts } from '../../../src/platform/free-ports.ts';
import { RealEtcd } from '../../support/real-etcd.ts';
import { Authority, opensslInstalled } from './certificates.ts';

if (!opensslInstalled) process.stderr.write('TLS against etcd is not tested: openssl is not installed\n');
const suite = describe.skipIf(!opensslInstalled);

suite('TLS', () => {
  let trustedCa: Authority;
  let untrustedCa: Authority;
  /** Presents a certificate for `127.0.0.1`, and requires no client certificate. */
  let serverAuthOnly: RealEtcd;
  /** Presents a certificate for `members.example`, and requires a client certificate from the CA. */
  let mutual: RealEtcd;

  const startEtcd = async (certificate: string, extraFlags: Record<string, string> = {}): Promise<RealEtcd> => {
    const [port] = await freePorts(1);
    const url = `https://127.0.0.1:${port}`;
    return await RealEtcd.start({
      'listen-client-urls': url,
      'advertise-client-urls': url,
      'cert-file': trustedCa.path(`${certificate}.crt`),
      'key-file': trustedCa.path(`${certificate}.key`),
      ...extraFlags,
    });
  };

  beforeAll(async () => {
    trustedCa = new Authority();
    untrustedCa = new Authority();
    trustedCa.sign('address', 'IP:127.0.0.1');
    trustedCa.sign('name', 'DNS:members.example');
    trustedCa.sign('client', 'DNS:client');
    untrustedCa.sign('untrusted', 'DNS:client');
    // etcd's gateway is also a client, and presents the server's certificate.
    const mutualFlags = { 'client-cert-auth': 'true', 'trusted-ca-file': trustedCa.path('ca.crt') };
    [serverAuthOnly, mutual] = await Promise.all([startEtcd('address'), startEtcd('name', mutualFlags)]);
  }, 60_000);
  afterAll(() => {
    serverAuthOnly?.stop();
    mutual?.stop();
    trustedCa?.remove();
    untrustedCa?.remove();
  });

  const grant = async (etcd: RealEtcd, tls: TlsOptions | undefined, endpoint = etcd.address): Promise<bigint> => {
    await using client = new Client({
      endpoints: [endpoint],
      timeout: '1500ms',
      ...(tls === undefined ? {} : { tls }),
    });
    return (await client.grant('10s')).ttl;
  };
  const catchError = async (promise: Promise<unknown>): Promise<{ code: string; message: string }> => {
    const error: unknown = await promise.then(
      () => undefined,
      (failure: unknown) => failure,
    );
    if (!(error instanceof LeaseError)) throw new Error(`no error: ${String(error)}`);
    expect(error.mayHaveApplied).toBe(false);
    return error;
  };

  test('trusts the given CA, with or without https://', async () => {
    const tls = { ca: trustedCa.pem('ca.crt') };
    expect(await grant(serverAuthOnly, tls)).toBe(10n);
    expect(await grant(serverAuthOnly, tls, `https://${serverAuthOnly.address}`)).toBe(10n);
    expect(await grant(serverAuthOnly, { ca: Buffer.from(tls.ca) })).toBe(10n);
  });

  test('rejects an untrusted server certificate with the reason', async () => {
    for (const tls of [{ ca: untrustedCa.pem('ca.crt') }, {}]) {
      const { code, message } = await catchError(grant(serverAuthOnly, tls));
      expect(code).toBe('unavailable');
      expect(message).toMatch(
        /^no member could be reached in time; no connection to 127\.0\.0\.1:\d+: (unable to verify|self.signed certificate|unable to get)/,
      );
    }
  });

  test('fails when only one side uses TLS', async () => {
    expect((await catchError(grant(serverAuthOnly, undefined))).message).toMatch(/^no member could be reached in time/);
    const plain = await RealEtcd.start();
    try {
      const { message } = await catchError(grant(plain, { ca: trustedCa.pem('ca.crt') }));
      // The response is not TLS, but a reset may overtake it, because the server closes with the ClientHello unread.
      expect(message).toMatch(
        /no connection to .*: .*(wrong version number|packet length too long|before secure TLS connection|ECONNRESET)/,
      );
      // An http:// endpoint is plaintext even if `tls` is set.
      expect(await grant(plain, { ca: trustedCa.pem('ca.crt') }, `http://${plain.address}`)).toBe(10n);
    } finally {
      plain.stop();
    }
  });

  test('rejects a certificate for another name unless serverName matches', async () => {
    const clientTls = {
      ca: trustedCa.pem('ca.crt'),
      cert: trustedCa.pem('client.crt'),
      key: trustedCa.pem('client.key'),
    };
    const { message } = await catchError(grant(mutual, clientTls));
    expect(message).toMatch(/does not match certificate's altnames/);
    expect(await grant(mutual, { ...clientTls, serverName: 'members.example' })).toBe(10n);
    expect((await catchError(grant(mutual, { ...clientTls, serverName: 'members.test' }))).message).toMatch(
      /members\.test/,
    );
  });

  test('a client with a missing or untrusted certificate is rejected', async () => {
    const ca = trustedCa.pem('ca.crt');
    const serverName = 'members.example';
    expect((await catchError(grant(mutual, { ca, serverName }))).code).toBe('unavailable');
    const untrusted = { cert: untrustedCa.pem('untrusted.crt'), key: untrustedCa.pem('untrusted.key') };
    expect((await catchError(grant(mutual, { ca, serverName, ...untrusted }))).code).toBe('unavailable');
  });

  test('rejects invalid certificates before connecting', () => {
    const create = (tls: TlsOptions) => () => new Client({ endpoints: ['127.0.0.1:1'], tls });
    expect(create({ cert: trustedCa.pem('client.crt') })).toThrow(/tls.cert and tls.key must be set together/);
    const garbage = { cert: 'no certificate', key: 'no key' };
    expect(create(garbage)).toThrow(/^tls.cert: no PEM certificate found: /);
    expect(create({ cert: trustedCa.pem('client.crt'), key: untrustedCa.pem('untrusted.key') })).toThrow(LeaseError);
  });
});
