/**
 * Fuzz target for HPACK. Each record is a header block of one connection. A block is decoded or rejected with COMPRESSION_ERROR, and the
 * result depends neither on the bytes around it nor on the cache of the previous block.
 */
import assert from 'node:assert/strict';
import { HpackDecoder } from '../../src/h2/hpack-decoder.ts';
import { HeadReader, RequestHead } from '../../src/h2/request-head.ts';
import { ConnectionFault, errorCodes } from '../../src/h2/words.ts';
import { joinRecords, splitRecords } from './records.ts';

const padding = Buffer.alloc(8, 0xff);

export function fuzz(input: Buffer): void {
  const decoder = new HpackDecoder();
  const cached = new HeadReader();
  for (const block of splitRecords(input)) {
    const expected = outcome(() => {
      const head = new RequestHead();
      decoder.read(block, 0, block.length, head);
      return head;
    });
    const padded = Buffer.concat([padding, block, padding]);
    const actual = outcome(() => cached.read(padded, padding.length, padding.length + block.length));
    assert.equal(actual, expected);
    if (expected === undefined) return;
  }
}

function outcome(decode: () => RequestHead): string | undefined {
  try {
    const head = decode();
    const text = [head.method, head.path, head.contentType, head.get('token'), head.bytes, head.wellFormed].join();
    if (head.wellFormed) assert.doesNotMatch(text, /[\0\r\n]/);
    return text;
  } catch (error) {
    if (error instanceof ConnectionFault && error.code === errorCodes.compression) return undefined;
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
