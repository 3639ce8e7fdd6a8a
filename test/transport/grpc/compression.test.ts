/**
 * Tests gzip requests, responses and decompression bombs against grpc-go's behaviour, with Node's HTTP/2 client.
 * @module-tag slow
 */
import { type ClientHttp2Session, connect, type IncomingHttpHeaders } from 'node:http2';
import { gunzipSync, gzipSync } from 'node:zlib';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { wire } from '../../../src/server/api/wire/messages.ts';
import { bytes, Fixture } from '../../server/api/wire-client.ts';

let fixture: Fixture;
let session: ClientHttp2Session;
beforeEach(async () => {
  fixture = await Fixture.start();
  session = connect(`http://127.0.0.1:${fixture.port}`);
});
afterEach(async () => {
  session.destroy();
  await fixture.stop();
});

interface CallResult {
  readonly headers: IncomingHttpHeaders;
  readonly status: string;
  /** The compressed flag of the message, if there is one. */
  readonly flag: number | undefined;
  readonly message: Buffer;
}

/** Makes a unary call with the given encoding and compressed flag. */
function call(path: string, encoding: string, flag: number, message: Uint8Array): Promise<CallResult> {
  const prefix = Buffer.alloc(5);
  prefix[0] = flag;
  prefix.writeUInt32BE(message.length, 1);
  const stream = session.request({
    ':method': 'POST',
    ':path': path,
    'content-type': 'application/grpc',
    te: 'trailers',
    ...(encoding === '' ? {} : { 'grpc-encoding': encoding }),
  });
  stream.end(Buffer.concat([prefix, message]));
  return new Promise((resolve, reject) => {
    const chunks: Buffer[] = [];
    let headers: IncomingHttpHeaders = {};
    let trailers: IncomingHttpHeaders = {};
    stream.on('response', (fields) => {
      headers = fields;
    });
    stream.on('trailers', (fields) => {
      trailers = fields;
    });
    stream.on('data', (chunk: Buffer) => chunks.push(chunk));
    stream.on('error', reject);
    stream.on('end', () => {
      const ended = 'grpc-status' in headers ? headers : trailers;
      const body = Buffer.concat(chunks);
      const status = `${ended['grpc-status']} ${ended['grpc-message']}`;
      resolve({ headers, status, flag: body[0], message: body.subarray(5) });
    });
  });
}

const put = (value: string): Uint8Array => wire.PutRequest.encode({ key: bytes('a'), value: bytes(value) });
const range = wire.RangeRequest.encode({ key: bytes('a') });

test.each([
  ['small', 10],
  // Above the limit for synchronous compression.
  ['large', 100_000],
])('gzip: a %s request is decompressed, and the response compressed', async (_name, size) => {
  const value = 'x'.repeat(size);
  expect((await call('/etcdserverpb.KV/Put', 'gzip', 1, gzipSync(put(value)))).status).toBe('0 ');
  const response = await call('/etcdserverpb.KV/Range', 'gzip', 0, range);
  expect([response.headers['grpc-encoding'], response.flag]).toEqual(['gzip', 1]);
  expect(response.message.length).toBeLessThan(1_000);
  const [kv] = wire.RangeResponse.decode(gunzipSync(response.message)).kvs;
  expect(Buffer.from(kv?.value ?? []).toString()).toBe(value);
  const plain = await call('/etcdserverpb.KV/Range', 'identity', 0, range);
  expect([plain.headers['grpc-encoding'], plain.flag]).toEqual([undefined, 0]);
});

test('works with grpc-js compression', async () => {
  const client = fixture.client({ 'grpc.default_compression_algorithm': 2 });
  await client.call('/etcdserverpb.KV/Put', wire.PutRequest, wire.PutResponse, { key: bytes('a'), value: bytes('1') });
  const watch = client.watch();
  watch.send({ createRequest: { key: bytes('a'), startRevision: 1 } });
  expect((await watch.next()).created).toBe(true);
  expect((await watch.next()).events).toHaveLength(1);
  watch.raw.cancel();
});

test('invalid compression is rejected with the errors of grpc-go', async () => {
  const path = '/etcdserverpb.KV/Put';
  const snappy = await call(path, 'snappy', 1, put('1'));
  expect(snappy.status).toBe('12 grpc: Decompressor is not installed for grpc-encoding "snappy"');
  expect(snappy.headers['grpc-accept-encoding']).toBe('gzip,identity');
  expect((await call(path, '', 1, gzipSync(put('1')))).status).toBe(
    '13 grpc: compressed flag set with identity or empty encoding',
  );
  expect((await call(path, 'gzip', 1, put('1'))).status).toMatch(/^13 grpc: failed to decompress the message: /);
  expect((await call(path, 'gzip', 2, put('1'))).status).toBe('13 grpc: received unexpected payload format 2');
  expect(fixture.member.proposed).toEqual([]);
});

test('a decompression bomb is stopped at the message size limit', async () => {
  const bomb = gzipSync(Buffer.alloc(200_000_000));
  expect(bomb.length).toBeLessThan(fixture.member.options.maxRequestBytes);
  const rssBefore = process.memoryUsage().rss;
  const { status } = await call('/etcdserverpb.KV/Put', 'gzip', 1, bomb);
  expect(status).toMatch(/^8 grpc: received message after decompression larger than max \d+$/);
  expect(process.memoryUsage().rss - rssBefore).toBeLessThan(100_000_000);
});
