/** Detects the protocol of a connection from its first bytes: "PRI" starts HTTP/2, and the byte 22 a TLS handshake. */
import { frameHeaderBytes, framePayloadBytesMax, frameTypes, preface as prefaceText } from '../../http2/protocol.ts';

export type Protocol = 'http1' | 'http2';
export type DetectedProtocol = Protocol | 'tls' | 'invalid';

/** The content type of a TLS handshake record. No HTTP method starts with this byte. */
const tlsHandshake = 22;
const preface = Buffer.from(prefaceText);
/** The preface starts with this, and no HTTP/1.1 method does. */
const prefaceMethod = 'PRI';

/**
 * Protocol of the first bytes; undefined if there are too few. HTTP/2 needs the whole preface and the header of a
 * SETTINGS frame. The caller closes a connection that does not send them in time.
 */
export function detectProtocol(bytes: Buffer): DetectedProtocol | undefined {
  if (bytes[0] === tlsHandshake) return 'tls';
  const common = Math.min(bytes.length, preface.length);
  const matchesPreface = bytes.subarray(0, common).equals(preface.subarray(0, common));
  if (!matchesPreface) return bytes.toString('latin1', 0, prefaceMethod.length) === prefaceMethod ? 'invalid' : 'http1';
  if (bytes.length < preface.length + frameHeaderBytes) return undefined;
  const length = bytes.readUIntBE(preface.length, 3);
  const type = bytes[preface.length + 3];
  const flags = bytes[preface.length + 4];
  const stream = bytes.readUInt32BE(preface.length + 5);
  const isSettings = type === frameTypes.settings && flags === 0 && stream === 0 && length % 6 === 0;
  return isSettings && length <= framePayloadBytesMax ? 'http2' : 'invalid';
}
