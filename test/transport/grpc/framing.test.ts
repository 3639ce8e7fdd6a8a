/** Tests gRPC message framing and header values. */
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import {
  encodeStatusMessage,
  isGrpcContentType,
  MessageReader,
  parseTimeoutMs,
} from '../../../src/transport/grpc/framing.ts';
import { framed } from '../../server/api/wire-client.ts';

const createReader = (bytesMax = 1_000) => {
  const messages: string[] = [];
  const parser = new MessageReader(bytesMax, {
    message: (bytes, from, to) => messages.push(Buffer.from(bytes.subarray(from, to)).toString('hex')) > 0,
  });
  return { parser, messages };
};

const pushAll = (parser: MessageReader, bytes: Uint8Array): number => parser.push(bytes, 0, bytes.length);

test('yields the same messages however the bytes are split', async () => {
  const message = fc.uint8Array({ maxLength: 40 });
  await fc.assert(
    fc.property(fc.array(message, { maxLength: 12 }), fc.array(fc.integer({ min: 1, max: 50 })), (sent, cuts) => {
      const bytes = framed(sent);
      const { parser, messages } = createReader();
      let offset = 0;
      for (const cut of [...cuts, bytes.length]) {
        pushAll(parser, bytes.subarray(offset, offset + cut));
        offset = Math.min(bytes.length, offset + cut);
      }
      expect(messages).toEqual(sent.map((each) => Buffer.from(each).toString('hex')));
      expect(parser.partialBytes).toBe(0);
    }),
  );
});

test('rejects an excessive length or an invalid flag from the prefix alone', () => {
  expect(() => pushAll(createReader(10).parser, Buffer.from([0, 0xff, 0xff, 0xff, 0xff]))).toThrow(
    'grpc: received message larger than max (4294967295 vs. 10)',
  );
  const { parser } = createReader(10);
  pushAll(parser, Buffer.from([0, 0, 0]));
  expect(parser.partialBytes).toBeGreaterThan(0);
  expect(() => pushAll(parser, Buffer.from([0, 11]))).toThrow('(11 vs. 10)');
  expect(() => pushAll(createReader().parser, Buffer.from([1, 0, 0, 0, 0]))).toThrow(
    'grpc: compressed flag set with identity or empty encoding',
  );
  expect(() => pushAll(createReader().parser, Buffer.from([2, 0, 0, 0, 0]))).toThrow(
    'grpc: received unexpected payload format 2',
  );
});

test('copies a partial message instead of retaining its chunk', () => {
  const { parser, messages } = createReader();
  const sent = framed([Buffer.from('0123456789')]);
  const chunk = Buffer.alloc(64 * 1024);
  for (const byte of sent) {
    chunk[0] = byte;
    expect(parser.push(chunk, 0, 1)).toBe(1);
    chunk.fill(0xff);
  }
  expect(messages).toEqual([Buffer.from('0123456789').toString('hex')]);
  expect(parser.partialBytes).toBe(0);
});

test('handles grpc-timeout, grpc-message and content-type values', () => {
  expect(['1H', '2M', '3S', '4m', '5u', '6n', '99999999n'].map(parseTimeoutMs)).toEqual([
    3_600_000, 120_000, 3_000, 4, 0, 0, 99,
  ]);
  expect(['', '1', '1s', '123456789S', '-1S', '1.5S'].map(parseTimeoutMs)).toEqual(Array(6).fill(undefined));
  expect(encodeStatusMessage('etcdserver: key is not provided')).toBe('etcdserver: key is not provided');
  expect(encodeStatusMessage('100 % of "ü"\n')).toBe('100 %25 of %22%C3%BC%22%0A');
  expect(['application/grpc', 'application/grpc+proto', 'application/grpc;x'].every(isGrpcContentType)).toBe(true);
  expect([undefined, 'text/html', 'application/grpc-web'].some(isGrpcContentType)).toBe(false);
});
