/** Detects the protocol of a connection by peeking at its first bytes: "PRI" starts HTTP/2, and 22 a TLS handshake. */
import type { Socket } from 'node:net';

export type Protocol = 'http1' | 'http2';
export type DetectedProtocol = Protocol | 'tls' | 'invalid';

/** The content type of a TLS handshake record. No HTTP method starts with this byte. */
const tlsHandshake = 22;
const preface = Buffer.from('PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n');
/** No HTTP/1.1 method shares this many bytes with the preface. */
const prefaceMethodBytes = 3;
const frameHeaderBytes = 9;
const settingsFrameType = 4;
/** The longest frame HTTP/2 allows before settings are exchanged. */
const firstFrameBytesMax = 16_384;

/** Calls `onDetected` once, with all bytes still unread. It is never called if too few bytes arrive. */
export function detectProtocol(socket: Socket, onDetected: (protocol: DetectedProtocol) => void): void {
  let first: Buffer = Buffer.alloc(0);
  const onReadable = (): void => {
    const bytes: Buffer | null = socket.read();
    if (bytes === null) return;
    // Bytes accumulate here, because unshifting them now would trigger 'readable' in a loop.
    first = first.length === 0 ? bytes : Buffer.concat([first, bytes]);
    const protocol = classify(first);
    if (protocol === undefined) return;
    socket.off('readable', onReadable);
    socket.unshift(first);
    onDetected(protocol);
  };
  socket.on('readable', onReadable);
}

/**
 * Protocol of the first bytes; undefined if there are too few. HTTP/2 needs the whole preface and the header of a SETTINGS frame. The
 * caller closes a connection that does not send them in time.
 */
function classify(bytes: Buffer): DetectedProtocol | undefined {
  if (bytes[0] === tlsHandshake) return 'tls';
  const common = Math.min(bytes.length, preface.length);
  const matchesPreface = bytes.subarray(0, common).equals(preface.subarray(0, common));
  if (!matchesPreface) {
    const methodBytes = Math.min(bytes.length, prefaceMethodBytes);
    return bytes.subarray(0, methodBytes).equals(preface.subarray(0, prefaceMethodBytes)) ? 'invalid' : 'http1';
  }
  if (bytes.length < preface.length + frameHeaderBytes) return undefined;
  const length = bytes.readUIntBE(preface.length, 3);
  const type = bytes[preface.length + 3];
  const flags = bytes[preface.length + 4];
  const stream = bytes.readUInt32BE(preface.length + 5);
  const isSettings = type === settingsFrameType && flags === 0 && stream === 0 && length % 6 === 0;
  return isSettings && length <= firstFrameBytesMax ? 'http2' : 'invalid';
}
