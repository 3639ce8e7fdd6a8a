/**
 * Fuzz target for HPACK. Each record is a header block of one connection. A block is decoded or rejected with
 * COMPRESSION_ERROR, and the result depends neither on the bytes around it nor on the cache of the previous block.
 */
import assert from 'node:assert/strict';
import { HpackDecoder } from '../../src/transport/http2/hpack/decoder.ts';
import { ConnectionError, errorCodes } from '../../src/transport/http2/protocol.ts';
import { RequestHeaders, RequestHeadersReader } from '../../src/transport/http2/request-headers.ts';
import { joinRecords, splitRecords } from './records.ts';

const padding = Buffer.alloc(8, 0xff);

export function fuzz(input: Buffer): void {
  const decoder = new HpackDecoder();
  const cached = new RequestHeadersReader();
  for (const block of splitRecords(input)) {
    const expected = outcome(() => {
      const headers = new RequestHeaders();
      decoder.read(block, 0, block.length, headers);
      return headers;
    });
    const padded = Buffer.concat([padding, block, padding]);
    const actual = outcome(() => cached.read(padded, padding.length, padding.length + block.length));
    assert.equal(actual, expected);
    if (expected === undefined) return;
  }
}

function outcome(decode: () => RequestHeaders): string | undefined {
  try {
    const headers = decode();
    const text = [
      headers.method,
      headers.path,
      headers.contentType,
      headers.get('token'),
      headers.listBytes,
      headers.isValidRequest,
    ].join();
    if (headers.isValidRequest) assert.doesNotMatch(text, /[\0\r\n]/);
    return text;
  } catch (error) {
    if (error instanceof ConnectionError && error.code === errorCodes.compression) return undefined;
    throw error;
  }
}

export function seeds(): Buffer[] {
  const indexed = (name, value) =>
    Buffer.from([0x40, name.length, ...Buffer.from(name), value.length, ...Buffer.from(value)]);
  const post = Buffer.of(0x83, 0x86, 0x84);
  const again = Buffer.of(...post, 0xbe);
  const fields = { token: ' a ', te: 'trailers', 'grpc-timeout': '1S', 'grpc-encoding': 'gzip', 'content-length': '5' };
  return [
    ...Object.entries(fields).map(([name, value]) =>
      joinRecords(Buffer.concat([post, indexed(name, value)]), again, again),
    ),
    // A table size update, and the authority "a" in Huffman code.
    joinRecords(Buffer.of(0x3f, 0x40, ...post, 0x41, 0x81, 0x1f), again),
    joinRecords(indexed('x', 'y'.repeat(120)), Buffer.alloc(500, 0xbe)),
  ];
}
