/**
 * Reads the serial numbers in certificate revocation lists (CRLs). Like etcd, members compare serial numbers only and
 * keep using an outdated CRL. Node's `crl` option would reject every client once the CRL's next update is due.
 */
import { setImmediate } from 'node:timers/promises';
import { PemError, type PemSource, pemBlocks } from '../../credentials/pem.ts';
import { asn1Packages } from './asn1.ts';

const sequenceTag = 0x30;
/** Entries decoded before the event loop runs again, so that a large CRL does not delay heartbeats. */
const entriesPerStep = 128;

/** The serial numbers of all CRLs in a PEM or DER file. Rejects with a `PemError` unless all of them can be read. */
export async function readRevokedSerials(source: PemSource): Promise<ReadonlySet<bigint>> {
  const blocks = pemBlocks(source, 'X509 CRL').map(({ der }) => der);
  const data = Buffer.from(source.data);
  if (data.length === 0) throw new PemError(source, 'the file is empty; supply a CRL, which may have no entries');
  // Bytes outside PEM blocks are ignored, so a DER list among them would silently revoke nothing. Such a list is
  // recognized by these bytes, which start an OID in its issuer's name.
  if (blocks.length > 0 && data.includes('06035504', 0, 'hex')) {
    throw new PemError(source, 'the file mixes PEM and DER; convert all CRLs to one format');
  }
  const serials = new Set<bigint>();
  let count = 0;
  try {
    for (const list of (blocks.length === 0 ? [data] : blocks).flatMap((der) => [...split(der)])) {
      for (const entry of readEntries(list)) {
        serials.add(readSerial(entry));
        if (++count % entriesPerStep === 0) await setImmediate();
      }
    }
  } catch (error) {
    throw new PemError(source, `cannot read a CRL (${(error as Error).message}); supply complete CRLs in PEM or DER`);
  }
  return serials;
}

/** Parses a certificate's serial number as Node prints it. */
export function parseSerial(hex: string): bigint {
  return hex.startsWith('-') ? -BigInt(`0x${hex.slice(1)}`) : BigInt(`0x${hex}`);
}

function readSerial(entry: Element): bigint {
  const [first] = split(entry.content);
  const serial = decode(first);
  if (!(serial instanceof asn1Packages.asn1.Integer)) throw new Error('an entry has no serial number');
  const bytes = Buffer.from(serial.valueBlock.valueHexView);
  return BigInt.asIntN(8 * bytes.length, parseSerial(bytes.toString('hex')));
}

/** RFC 5280 §5.1: an optional version, the algorithm, the issuer, one or two times, and then the entries, if any. */
function readEntries(list: Element): Iterable<Element> {
  const isSequence = ({ encoded }: Element): boolean => encoded[0] === sequenceTag;
  const [body] = split(list.content);
  const fields = body === undefined ? [] : [...split(body.content)];
  const [, , thisUpdate, ...rest] = fields.slice(fields.findIndex(isSequence));
  // A certificate begins like a CRL, but has no time here. GeneralizedTime is a subclass of UTCTime.
  if (!(decode(thisUpdate) instanceof asn1Packages.asn1.UTCTime)) throw new Error('the data is not a CRL');
  const entries = rest.find(isSequence);
  return entries === undefined ? [] : split(entries.content);
}

function decode(element: Element | undefined): unknown {
  return element && asn1Packages.asn1.fromBER(element.encoded).result;
}

interface Element {
  readonly encoded: Buffer;
  readonly content: Buffer;
}

/** Splits consecutive DER values without decoding them. `asn1js` decodes only a whole CRL, at kilobytes per entry. */
function* split(bytes: Buffer): Generator<Element> {
  for (let offset = 0; offset < bytes.length;) {
    const first = bytes[offset + 1] ?? 0;
    const start = offset + 2 + (first < 0x80 ? 0 : first - 0x80);
    const length = first < 0x80 ? first : Number.parseInt(bytes.toString('hex', offset + 2, start), 16);
    if (!(start + length <= bytes.length)) throw new Error('the data is truncated or is not DER');
    yield { encoded: bytes.subarray(offset, start + length), content: bytes.subarray(start, start + length) };
    offset = start + length;
  }
}
