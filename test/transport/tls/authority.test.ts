/** Tests issuing certificates and reading revocation lists. */
import { X509Certificate } from 'node:crypto';
import { expect, test } from 'vitest';
import { newAuthority, newCertificate } from '../../../src/transport/tls/authority.ts';
import { parseSerial, readRevokedSerials } from '../../../src/transport/tls/crl.ts';
import { createCrl, createCrlForSerials, crlPem } from '../../support/revocation.ts';

const nowMs = Date.parse('2049-12-31T12:00:00Z');
const ca = newAuthority('leasehold CA', 3650, nowMs);
const authority = new X509Certificate(ca.cert);

test('a host certificate is signed by its CA and names its hosts', () => {
  const hosts = ['db.example', '10.1.2.3', '::1', 'fd00::12:3', '::ffff:1.2.3.4'];
  const certificate = new X509Certificate(
    newCertificate(ca, { purpose: 'host', name: 'n1', hosts, days: 1 }, nowMs).cert,
  );
  expect(certificate.checkIssued(authority)).toBe(true);
  expect(certificate.verify(authority.publicKey)).toBe(true);
  expect(certificate.ca).toBe(false);
  expect(authority.ca).toBe(true);
  expect(certificate.subject).toBe('CN=n1');
  expect(certificate.checkHost('db.example')).toBe('db.example');
  expect(certificate.checkHost('other.example')).toBeUndefined();
  for (const ip of ['10.1.2.3', '::1', 'fd00::12:3', '::ffff:1.2.3.4']) expect(certificate.checkIP(ip)).toBe(ip);
  expect(certificate.checkIP('10.1.2.4')).toBeUndefined();
  // The start is encoded with a two-digit year, and the end (in 2050) with four digits.
  expect(Date.parse(certificate.validFrom)).toBe(nowMs - 3_600_000);
  expect(Date.parse(certificate.validTo)).toBe(nowMs + 86_400_000);
});

test('a client certificate is for clients only', () => {
  const client = newCertificate(ca, { purpose: 'client', name: 'backup', hosts: [], days: 1 }, nowMs);
  expect(new X509Certificate(client.cert).keyUsage).toEqual(['1.3.6.1.5.5.7.3.2']);
});

const crl = `-----BEGIN X509 CRL-----
MIHUMHsCAQEwCgYIKoZIzj0EAwIwFzEVMBMGA1UEAwwMbGVhc2Vob2xkIENBFw0y
NjEyMjQwMzAyMTdaFw0yNzAxMjMwMzAyMTdaMCMwIQIQcp1t2gzhQ4OCyvJgO047
yhcNMjYxMjI0MDMwMjE3WqAOMAwwCgYDVR0UBAMCAQEwCgYIKoZIzj0EAwIDSQAw
RgIhAITiYHZax3iyVev3Edx+0PZSBvnXPwyM9xbETSpdOWkwAiEA9WLKUwQhFQrG
/cenBKOxwozlCBZprwdJc02nVcSkn6s=
-----END X509 CRL-----
`;

const der = Buffer.from(crl.replace(/-----.*-----/g, ''), 'base64');
const serials = async (data: string | Buffer) => [...(await readRevokedSerials({ name: 'file', data }))];

test('all CRLs of a file are read, in PEM and in DER', async () => {
  const second = createCrlForSerials([Uint8Array.of(0, 0xff).buffer, Uint8Array.of(0xfe).buffer], '2050-01-01');
  const expected = [0x729d6dda0ce1438382caf2603b4e3bcan, 255n, -2n];
  expect(await serials(crl + ca.cert + crlPem(createCrl()) + crlPem(second))).toEqual(expected);
  expect(await serials(Buffer.concat([der, createCrl(), second]))).toEqual(expected);
  expect(['00FF', '-02'].map(parseSerial)).toEqual([255n, -2n]);
});

test.each([
  ['nothing', ''],
  ['text', 'certificate'],
  ['a PEM certificate', ca.cert],
  ['a DER certificate', authority.raw],
  ['a truncated second DER list', Buffer.concat([der, der.subarray(0, 100)])],
  ['a truncated second PEM list', crl + crl.slice(0, 100)],
  ['a PEM list that has lost a line', crl.replace(/\n\/cen.*/, '') + crl],
  ['a PEM list without its first line', crl + crl.slice(30)],
  ['both formats', Buffer.concat([Buffer.from(crl), der])],
])('a CRL file with %s is rejected', async (_, data) => {
  await expect(serials(data)).rejects.toThrow(/^file: /);
});

test('a large CRL is read without blocking the event loop', async () => {
  const numbers = Array.from({ length: 4_000 }, (_, index) => Uint8Array.of(1, index >> 8, index).buffer);
  const reading = serials(createCrlForSerials(numbers));
  expect(await Promise.race([reading, new Promise((resolve) => setImmediate(resolve, 'other work'))])).toBe(
    'other work',
  );
  expect(await reading).toHaveLength(4_000);
});
