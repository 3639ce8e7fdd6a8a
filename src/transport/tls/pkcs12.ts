/**
 * A certificate and its key in one file, as browsers import them (PKCS #12, RFC 7292). It uses old ciphers because
 * every browser and system reads them. Their weakness is harmless: the unencrypted key is stored beside the file.
 */
import { createCipheriv, createHash, createHmac, createPrivateKey, randomBytes, X509Certificate } from 'node:crypto';
import type { AsnType } from 'asn1js';
import { asn1Packages } from './asn1.ts';
import type { KeyPair } from './authority.ts';

const rounds = 2_048;
const saltBytes = 8;
const hashBytes = 20;
const blockBytes = 64;
/** The ID byte of the key derivation, by what is derived (RFC 7292, appendix B.3). */
const purposeIds = { key: 1, iv: 2, mac: 3 } as const;

const ids = {
  data: '1.2.840.113549.1.7.1',
  encryptedData: '1.2.840.113549.1.7.6',
  sha1: '1.3.14.3.2.26',
  tripleDes: '1.2.840.113549.1.12.1.3',
  keyBag: '1.2.840.113549.1.12.10.1.2',
  certificateBag: '1.2.840.113549.1.12.10.1.3',
  x509: '1.2.840.113549.1.9.22.1',
  friendlyName: '1.2.840.113549.1.9.20',
  localKeyId: '1.2.840.113549.1.9.21',
} as const;

/** `name` is the friendly name that the browser shows. */
export function encodePkcs12({ cert, key }: KeyPair, name: string, password: string): Buffer {
  const { asn1 } = asn1Packages;
  const certificate = new X509Certificate(cert).raw;
  const privateKey = createPrivateKey(key).export({ type: 'pkcs8', format: 'der' });
  const attributes = set(
    sequence(objectId(ids.friendlyName), set(new asn1.BmpString({ value: name }))),
    sequence(objectId(ids.localKeyId), set(octets(createHash('sha1').update(certificate).digest()))),
  );
  const bag = (id: string, content: AsnType, ...rest: AsnType[]): AsnType =>
    sequence(objectId(id), explicit(content), ...rest);
  // During a rotation, a second certificate links the new CA to the old one.
  const chain = (cert.match(/-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----/g) ?? []).slice(1);
  const certificateBag = encode(
    sequence(
      bag(ids.certificateBag, typed(ids.x509, octets(certificate)), attributes),
      ...chain.map((pem) => bag(ids.certificateBag, typed(ids.x509, octets(new X509Certificate(pem).raw)))),
    ),
  );
  const encryptedKey = encrypt(privateKey, password);
  const keyBag = encode(
    sequence(bag(ids.keyBag, sequence(encryptedKey.algorithm, octets(encryptedKey.bytes)), attributes)),
  );
  const content = encode(sequence(encryptedData(certificateBag, password), typed(ids.data, octets(keyBag))));
  return encode(sequence(integer(3), typed(ids.data, octets(content)), macData(content, password)));
}

function macData(content: Buffer, password: string): AsnType {
  const { asn1 } = asn1Packages;
  const salt = randomBytes(saltBytes);
  const mac = createHmac('sha1', deriveKey(password, salt, 'mac', hashBytes))
    .update(content)
    .digest();
  return sequence(sequence(sequence(objectId(ids.sha1), new asn1.Null()), octets(mac)), octets(salt), integer(rounds));
}

function encryptedData(content: Buffer, password: string): AsnType {
  const { asn1 } = asn1Packages;
  const { algorithm, bytes } = encrypt(content, password);
  const ciphertext = new asn1.Primitive({ idBlock: contextTag, valueHex: bytes });
  return typed(ids.encryptedData, sequence(integer(0), sequence(objectId(ids.data), algorithm, ciphertext)));
}

function encrypt(text: Buffer, password: string): { readonly algorithm: AsnType; readonly bytes: Buffer } {
  const salt = randomBytes(saltBytes);
  const key = deriveKey(password, salt, 'key', 24);
  const cipher = createCipheriv('des-ede3-cbc', key, deriveKey(password, salt, 'iv', 8));
  const algorithm = sequence(objectId(ids.tripleDes), sequence(octets(salt), integer(rounds)));
  return { algorithm, bytes: Buffer.concat([cipher.update(text), cipher.final()]) };
}

/** RFC 7292, appendix B.2, with SHA-1. */
function deriveKey(password: string, salt: Buffer, purpose: keyof typeof purposeIds, length: number): Buffer {
  const fillBlocks = (bytes: Buffer): Buffer => Buffer.alloc(Math.ceil(bytes.length / blockBytes) * blockBytes, bytes);
  // Big-endian UTF-16 with a terminating zero.
  const passwordBytes = Buffer.from(`${password}\0`, 'utf16le').swap16();
  const input = Buffer.concat([fillBlocks(salt), fillBlocks(passwordBytes)]);
  const hashes: Buffer[] = [];
  while (hashes.length * hashBytes < length) {
    let hash = Buffer.concat([Buffer.alloc(blockBytes, purposeIds[purpose]), input]);
    for (let round = 0; round < rounds; round++) hash = createHash('sha1').update(hash).digest();
    hashes.push(hash);
    const addend = Buffer.alloc(blockBytes, hash);
    for (let block = 0; block < input.length; block += blockBytes) {
      let carry = 1;
      for (let i = blockBytes - 1; i >= 0; i--) {
        carry += (input[block + i] ?? 0) + (addend[i] ?? 0);
        input[block + i] = carry & 0xff;
        carry >>= 8;
      }
    }
  }
  return Buffer.concat(hashes).subarray(0, length);
}

/** The ASN.1 tag `[0]`. */
const contextTag = { tagClass: 3, tagNumber: 0 };

const sequence = (...value: AsnType[]): AsnType => new asn1Packages.asn1.Sequence({ value });
const set = (...value: AsnType[]): AsnType => new asn1Packages.asn1.Set({ value });
const explicit = (...value: AsnType[]): AsnType => new asn1Packages.asn1.Constructed({ idBlock: contextTag, value });
const objectId = (value: string): AsnType => new asn1Packages.asn1.ObjectIdentifier({ value });
const integer = (value: number): AsnType => new asn1Packages.asn1.Integer({ value });
const octets = (valueHex: Buffer): AsnType => new asn1Packages.asn1.OctetString({ valueHex });
const typed = (type: string, content: AsnType): AsnType => sequence(objectId(type), explicit(content));
const encode = (value: AsnType): Buffer => Buffer.from(value.toBER());
