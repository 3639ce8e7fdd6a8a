/** Issues P-256 certificates for CAs, members and clients. `@peculiar/asn1-x509` encodes and `node:crypto` signs. */
import {
  createHash,
  createPrivateKey,
  createPublicKey,
  generateKeyPairSync,
  type KeyObject,
  randomBytes,
  sign,
  X509Certificate,
} from 'node:crypto';
import { isIP } from 'node:net';
import type { AlgorithmIdentifier, Extension, GeneralName, Name } from '@peculiar/asn1-x509';
import { asn1Packages } from './asn1.ts';

/** A certificate and its private key, in PEM. */
export interface KeyPair {
  readonly cert: string;
  readonly key: string;
}

/** A `host` certificate is valid for both server and client authentication, because members connect to each other. */
export type Purpose = 'host' | 'client';

export interface CertificateRequest {
  readonly purpose: Purpose;
  /** Common name. */
  readonly name: string;
  /** Host names and IP addresses. */
  readonly hosts: readonly string[];
  readonly days: number;
}

interface Issuer {
  readonly name: Name;
  readonly key: KeyObject;
  /** The extensions that refer to this issuer in the certificates that it signs. */
  readonly extensions: readonly Extension[];
}

const dayMs = 86_400_000;
/** How long before its creation a certificate becomes valid. This allows for slow clocks on other machines. */
const backdateMs = 3_600_000;
const commonNameOid = '2.5.4.3';

/** Signature algorithms by the type or curve of the CA's key. These are the keys that Go clients can verify. */
const algorithms: ReadonlyMap<string, { readonly oid: string; readonly hash: string | null }> = new Map([
  ['rsa', { oid: '1.2.840.113549.1.1.11', hash: 'sha256' }],
  ['prime256v1', { oid: '1.2.840.10045.4.3.2', hash: 'sha256' }],
  ['secp384r1', { oid: '1.2.840.10045.4.3.3', hash: 'sha384' }],
  ['secp521r1', { oid: '1.2.840.10045.4.3.4', hash: 'sha512' }],
  ['ed25519', { oid: '1.3.101.112', hash: null }],
]);

/** A new root CA. */
export function newAuthority(name: string, days: number, nowMs: number): KeyPair {
  return authorityForKey(name, newKey(), days, nowMs);
}

/** The certificate of a CA that has the given key. It is a root unless `ca` signs it. */
export function authorityForKey(name: string, key: KeyObject, days: number, nowMs: number, ca?: KeyPair): KeyPair {
  const { keyCertSign, cRLSign } = asn1Packages.x509.KeyUsageFlags;
  return issue(name, constraints({ cA: true }, keyCertSign | cRLSign), days, nowMs, ca && parseIssuer(ca), key);
}

/** A certificate signed by the first certificate of `ca`. Throws if the type of the CA's key is not supported. */
export function newCertificate(
  ca: KeyPair,
  { purpose, name, hosts, days }: CertificateRequest,
  nowMs: number,
): KeyPair {
  const { x509 } = asn1Packages;
  const usages = [x509.id_kp_clientAuth, ...(purpose === 'host' ? [x509.id_kp_serverAuth] : [])];
  const extensions = [
    ...constraints({ cA: false }, x509.KeyUsageFlags.digitalSignature),
    extension(x509.id_ce_extKeyUsage, new x509.ExtendedKeyUsage(usages)),
    ...alternativeNames(hosts),
  ];
  return issue(name, extensions, days, nowMs, parseIssuer(ca));
}

/** A self-signed certificate, for connections that are encrypted but not authenticated. */
export function newSelfSigned(name: string, hosts: readonly string[], days: number, nowMs: number): KeyPair {
  const { digitalSignature, keyCertSign, cRLSign } = asn1Packages.x509.KeyUsageFlags;
  const extensions = [
    ...constraints({ cA: true }, digitalSignature | keyCertSign | cRLSign),
    ...alternativeNames(hosts),
  ];
  return issue(name, extensions, days, nowMs);
}

function newKey(): KeyObject {
  return generateKeyPairSync('ec', { namedCurve: 'P-256' }).privateKey;
}

/** Without `ca`, the certificate is self-signed. */
function issue(
  name: string,
  extensions: readonly Extension[],
  days: number,
  nowMs: number,
  ca?: Issuer,
  privateKey = newKey(),
): KeyPair {
  const { schema, x509 } = asn1Packages;
  const publicKeyInfo = createPublicKey(privateKey).export({ type: 'spki', format: 'der' });
  const keyId = new x509.SubjectKeyIdentifier(createHash('sha1').update(publicKeyInfo).digest());
  const subject = buildSubject(name);
  const issuer = ca ?? { name: subject, key: privateKey, extensions: [] };
  const { algorithm: signatureAlgorithm, hash } = selectAlgorithm(issuer.key);
  const tbsCertificate = new x509.TBSCertificate({
    version: x509.Version.v3,
    // The first byte keeps the number positive and its encoding minimal.
    serialNumber: Uint8Array.of(0x40, ...randomBytes(16)).buffer,
    signature: signatureAlgorithm,
    issuer: issuer.name,
    validity: new x509.Validity({ notBefore: new Date(nowMs - backdateMs), notAfter: new Date(nowMs + days * dayMs) }),
    subject,
    subjectPublicKeyInfo: schema.AsnConvert.parse(publicKeyInfo, x509.SubjectPublicKeyInfo),
    extensions: new x509.Extensions([
      ...extensions,
      extension(x509.id_ce_subjectKeyIdentifier, keyId),
      ...issuer.extensions,
    ]),
  });
  const signatureValue = Uint8Array.from(sign(hash, encode(tbsCertificate), issuer.key)).buffer;
  const der = encode(new x509.Certificate({ tbsCertificate, signatureAlgorithm, signatureValue }));
  return {
    cert: new X509Certificate(der).toString(),
    key: privateKey.export({ type: 'pkcs8', format: 'pem' }).toString(),
  };
}

/** Verifiers find the CA by its exact subject and key identifier, so both are copied from its certificate. */
function parseIssuer({ cert, key }: KeyPair): Issuer {
  const { schema, x509 } = asn1Packages;
  const { tbsCertificate } = schema.AsnConvert.parse(new X509Certificate(cert).raw, x509.Certificate);
  const issuer = { name: tbsCertificate.subject, key: createPrivateKey(key) };
  const keyId = tbsCertificate.extensions?.find(({ extnID }) => extnID === x509.id_ce_subjectKeyIdentifier);
  if (keyId === undefined) return { ...issuer, extensions: [] };
  const keyIdentifier = schema.AsnConvert.parse(keyId.extnValue.buffer, x509.KeyIdentifier);
  const reference = new x509.AuthorityKeyIdentifier({ keyIdentifier });
  return { ...issuer, extensions: [extension(x509.id_ce_authorityKeyIdentifier, reference)] };
}

function selectAlgorithm(key: KeyObject): { readonly algorithm: AlgorithmIdentifier; readonly hash: string | null } {
  const { x509 } = asn1Packages;
  const type = key.asymmetricKeyDetails?.namedCurve ?? key.asymmetricKeyType ?? '';
  const found = algorithms.get(type);
  if (found === undefined) {
    throw new Error(`keys of type ${type} are not supported; use a CA with an RSA, P-256, P-384, P-521 or Ed25519 key`);
  }
  // RFC 4055 requires an explicit NULL for RSA. The other algorithms must have no parameters.
  const parameters = type === 'rsa' ? { parameters: null } : {};
  return { algorithm: new x509.AlgorithmIdentifier({ algorithm: found.oid, ...parameters }), hash: found.hash };
}

function buildSubject(commonName: string): Name {
  const { x509 } = asn1Packages;
  const value = new x509.AttributeValue({ utf8String: commonName });
  const attribute = new x509.AttributeTypeAndValue({ type: commonNameOid, value });
  return new x509.Name([new x509.RelativeDistinguishedName([attribute])]);
}

function constraints(basic: { readonly cA: boolean }, keyUsage: number): readonly Extension[] {
  const { x509 } = asn1Packages;
  return [
    extension(x509.id_ce_basicConstraints, new x509.BasicConstraints(basic), { critical: true }),
    extension(x509.id_ce_keyUsage, new x509.KeyUsage(keyUsage), { critical: true }),
  ];
}

function alternativeNames(hosts: readonly string[]): readonly Extension[] {
  const { x509 } = asn1Packages;
  if (hosts.length === 0) return [];
  return [extension(x509.id_ce_subjectAltName, new x509.SubjectAlternativeName(hosts.map(generalName)))];
}

function generalName(host: string): GeneralName {
  const { x509 } = asn1Packages;
  if (isIP(host) === 0) return new x509.GeneralName({ dNSName: host });
  if (isIP(host) === 4) return new x509.GeneralName({ iPAddress: host });
  // `x509` misreads an IPv6 zone (%eth0) and the dotted form (::ffff:1.2.3.4). The URL parser rewrites the latter in
  // hexadecimal.
  return new x509.GeneralName({ iPAddress: new URL(`http://[${host.replace(/%.*/, '')}]`).hostname.slice(1, -1) });
}

function extension(extnID: string, value: object, { critical } = { critical: false }): Extension {
  const { schema, x509 } = asn1Packages;
  return new x509.Extension({ extnID, critical, extnValue: new schema.OctetString(encode(value)) });
}

function encode(value: object): Buffer {
  return Buffer.from(asn1Packages.schema.AsnConvert.serialize(value));
}
