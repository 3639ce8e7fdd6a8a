/**
 * Reads certificates and private keys, for the client library and for members. Repairs what editors and environment
 * variables do to PEM (UTF-16, indentation, escaped or lost line breaks). Rejects a damaged block, at which OpenSSL
 * would silently stop reading.
 */
import { createPrivateKey, type KeyObject, X509Certificate } from 'node:crypto';

export interface PemSource {
  /** The option, flag or file that error messages name. */
  readonly name: string;
  readonly data: Uint8Array | string;
}

/** The message has the source, the cause and the remedy. It never quotes the data, which may be a private key. */
export class PemError extends Error {
  constructor({ name }: Pick<PemSource, 'name'>, problem: string) {
    super(`${name}: ${problem}`);
  }
}

interface PemBlock {
  readonly label: string;
  readonly der: Buffer;
}

export interface Certificates {
  /** Normalized PEM. */
  readonly pem: string;
  readonly list: readonly [X509Certificate, ...X509Certificate[]];
}

/** A certificate chain and its private key. `cert` and `key` are normalized PEM. */
export interface Identity {
  readonly cert: string;
  readonly key: string;
  readonly chain: Certificates['list'];
}

/** All certificates of the source. Throws a `PemError` if there is none or one is damaged. */
export function readCertificates(source: PemSource): Certificates {
  const texts = pemBlocks(source, 'CERTIFICATE').map(encodePem);
  const [first, ...rest] = texts.map((text, index) => {
    try {
      return new X509Certificate(text);
    } catch {
      throw damagedBlock(source, 'CERTIFICATE', index);
    }
  });
  if (first === undefined) throw missingBlock(source, 'certificate');
  return { pem: texts.join(''), list: [first, ...rest] };
}

/** The first private key of the source. Throws a `PemError`. */
export function readPrivateKey(source: PemSource): KeyObject {
  if (/BEGIN ENCRYPTED PRIVATE KEY|Proc-Type: *4,ENCRYPTED/.test(normalizeText(source))) {
    throw new PemError(source, 'the private key is encrypted; decrypt it with "openssl pkey -in FILE -out NEW"');
  }
  const [block] = pemBlocks(source, 'PRIVATE KEY');
  if (block === undefined) throw missingBlock(source, 'private key');
  try {
    return createPrivateKey(encodePem(block));
  } catch {
    throw new PemError(source, 'the private key is damaged or in an unknown format; use PKCS #8, PKCS #1 or SEC 1');
  }
}

/** Throws a `PemError` unless the key belongs to the first certificate. */
export function readIdentity(certSource: PemSource, keySource: PemSource): Identity {
  const { pem, list } = readCertificates(certSource);
  const key = readPrivateKey(keySource);
  const index = list.findIndex((certificate) => certificate.checkPrivateKey(key));
  if (index < 0) {
    throw new PemError(certSource, `does not match the private key (${keySource.name}); use the key it was issued for`);
  }
  if (index > 0) {
    throw new PemError(certSource, `the private key belongs to certificate ${index + 1}; put that certificate first`);
  }
  return { cert: pem, key: key.export({ type: 'pkcs8', format: 'pem' }).toString(), chain: list };
}

/** The blocks whose label ends in `kind`. Throws a `PemError` if one is truncated or is not base64. */
export function pemBlocks(source: PemSource, kind: string): readonly PemBlock[] {
  const label = `[A-Z0-9 ]*${kind}`;
  // The other alternatives match a BEGIN or END line that has lost its counterpart.
  const pattern = `-----BEGIN (${label})-----([A-Za-z0-9+/=\\s]+)-----END \\1-----|-(?:BEGIN|END) ${label}(?! REQUEST)`;
  return [...normalizeText(source).matchAll(new RegExp(pattern, 'g'))].map(([, found, body], index) => {
    if (found === undefined || body === undefined) throw damagedBlock(source, kind, index);
    return { label: found, der: Buffer.from(body, 'base64') };
  });
}

function encodePem({ label, der }: PemBlock): string {
  const lines = der.toString('base64').replace(/.{1,64}/g, '$&\n');
  return `-----BEGIN ${label}-----\n${lines}-----END ${label}-----\n`;
}

/** PEM is ASCII, so removing the zero bytes decodes UTF-16 in either byte order. */
function normalizeText({ data }: PemSource): string {
  const text = typeof data === 'string' ? data : Buffer.from(data).toString('latin1');
  return text
    .replaceAll('\0', '')
    .replace(/^[ \t]*#.*$/gm, '')
    .replace(/\\[rn]/g, '\n');
}

function damagedBlock(source: PemSource, kind: string, index: number): PemError {
  return new PemError(source, `${kind} block ${index + 1} is truncated or damaged; replace it with a complete copy`);
}

function missingBlock(source: PemSource, expected: string): PemError {
  const text = normalizeText(source).trim();
  const error = (hint: string): PemError => new PemError(source, `no PEM ${expected} found: ${hint}`);
  const label = /-----BEGIN ([A-Z0-9 ]{1,40})-----/.exec(text)?.[1];
  if (label !== undefined) return error(`it contains a block of type ${label}; use the ${expected} file instead`);
  if (text === '') return error(`it is empty; supply the ${expected}`);
  // This is "-----BEGIN" in base64.
  if (text.startsWith('LS0tLS1CRUdJTi')) return error('it is base64-encoded PEM; decode it with "base64 -d"');
  // DER is binary and starts with the SEQUENCE tag 0x30, which is the character 0.
  if (/^0.*[^\s -~]/s.test(text)) return error('it looks like DER or PKCS #12; convert it to PEM with openssl');
  if (/^.*\.(pem|crt|cer|key)$/.test(text)) return error('it looks like a file name; supply the contents of the file');
  return error('expected a line that starts with "-----BEGIN"');
}
