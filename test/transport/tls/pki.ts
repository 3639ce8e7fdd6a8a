/** Certificates that `leasectl cert` does not issue, and temporary files for them. Needs no external program. */
import { generateKeyPairSync, randomBytes, sign, X509Certificate } from 'node:crypto';
import { writeFileSync } from 'node:fs';
import { isIP } from 'node:net';
import { join } from 'node:path';
import { AsnConvert, OctetString } from '@peculiar/asn1-schema';
import * as x509 from '@peculiar/asn1-x509';
import type { KeyPair } from '../../../src/transport/tls/authority.ts';
import { tempDir } from '../../support/temp.ts';

interface Profile {
  readonly isCa?: boolean;
  readonly hosts?: readonly string[];
  readonly keyUsage?: keyof typeof x509.KeyUsageFlags;
  readonly only?: 'serverAuth' | 'clientAuth';
  /** Start and end of the validity, in days from now. */
  readonly days?: readonly [number, number];
}

/** `names`: the common names. Without `ca` the certificate is self-signed. It has no key identifiers. */
export function issue(names: string | readonly string[], ca: KeyPair | undefined, profile: Profile = {}): KeyPair {
  const { publicKey, privateKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' });
  const subject = new x509.Name([
    attribute('2.5.4.10', 'Example'),
    ...[names].flat().map((name) => attribute('2.5.4.3', name)),
  ]);
  const [from, to] = profile.days ?? [-1, 400];
  const day = (count: number) => new Date(Date.now() + count * 86_400_000);
  const signatureAlgorithm = new x509.AlgorithmIdentifier({ algorithm: '1.2.840.10045.4.3.2' });
  const tbsCertificate = new x509.TBSCertificate({
    version: x509.Version.v3,
    serialNumber: Uint8Array.of(0, 0x80, ...randomBytes(8)).buffer,
    signature: signatureAlgorithm,
    issuer: ca ? AsnConvert.parse(new X509Certificate(ca.cert).raw, x509.Certificate).tbsCertificate.subject : subject,
    validity: new x509.Validity({ notBefore: day(from), notAfter: day(to) }),
    subject,
    subjectPublicKeyInfo: AsnConvert.parse(
      publicKey.export({ type: 'spki', format: 'der' }),
      x509.SubjectPublicKeyInfo,
    ),
    extensions: buildExtensions(profile),
  });
  const signed = sign('sha256', Buffer.from(AsnConvert.serialize(tbsCertificate)), ca?.key ?? privateKey);
  const certificate = new x509.Certificate({
    tbsCertificate,
    signatureAlgorithm,
    signatureValue: Uint8Array.from(signed).buffer,
  });
  return {
    cert: new X509Certificate(Buffer.from(AsnConvert.serialize(certificate))).toString(),
    key: privateKey.export({ type: 'sec1', format: 'pem' }).toString(),
  };
}

function attribute(type: string, utf8String: string) {
  return new x509.RelativeDistinguishedName([
    new x509.AttributeTypeAndValue({ type, value: new x509.AttributeValue({ utf8String }) }),
  ]);
}

function buildExtensions({ isCa = false, hosts, keyUsage, only }: Profile) {
  const names = hosts?.map((host) => new x509.GeneralName(isIP(host) ? { iPAddress: host } : { dNSName: host }));
  const values = {
    [x509.id_ce_basicConstraints]: new x509.BasicConstraints({ cA: isCa }),
    [x509.id_ce_subjectAltName]: names && new x509.SubjectAlternativeName(names),
    [x509.id_ce_keyUsage]: keyUsage && new x509.KeyUsage(x509.KeyUsageFlags[keyUsage]),
    [x509.id_ce_extKeyUsage]:
      only && new x509.ExtendedKeyUsage([only === 'serverAuth' ? x509.id_kp_serverAuth : x509.id_kp_clientAuth]),
  };
  const present = Object.entries(values).filter(([, value]) => value !== undefined);
  return new x509.Extensions(
    present.map(
      ([extnID, value]) => new x509.Extension({ extnID, extnValue: new OctetString(AsnConvert.serialize(value)) }),
    ),
  );
}

/** The certificate followed by others. */
export function chain(leaf: KeyPair, ...others: readonly KeyPair[]): KeyPair {
  return { cert: [leaf, ...others].map(({ cert }) => cert).join(''), key: leaf.key };
}

/** New paths in a directory that is removed after the test file. */
export function scratch() {
  const directory = tempDir('leasehold-tls-');
  let count = 0;
  const newPath = () => join(directory, `file-${++count}`);
  const save = (data: string | Uint8Array) => {
    const path = newPath();
    writeFileSync(path, data);
    return path;
  };
  return { newPath, save };
}

export const root = issue('root', undefined, { isCa: true });
export const intermediate = issue('intermediate', root, { isCa: true });
export const loopback = { hosts: ['127.0.0.1'] };
