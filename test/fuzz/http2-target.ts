/**
 * Fuzz target for HTTP/2, with gRPC and the JSON gateway behind it. A record is a control byte, frame type, flags,
 * stream id and payload. No input may crash a member, the output must be well-formed, and a closed connection must
 * release its streams and buffers.
 */
import assert from 'node:assert/strict';
import { gzipSync } from 'node:zlib';
import { Prng } from '../../src/base/prng.ts';
import { declaredMethods, methodTypes } from '../../src/server/api/wire/codec.ts';
import { HpackDecoder } from '../../src/transport/http2/hpack/decoder.ts';
import { flags, frameTypes, preface } from '../../src/transport/http2/protocol.ts';
import { randomRequest } from '../server/api/random-requests.ts';
import { runConnection } from './client-port.ts';
import { joinRecords, splitRecords } from './records.ts';

/** Bits of the control byte: the record is sent as it is; the socket read ends after it, or in the middle of it. */
const [raw, endsRead, splitsRead] = [1, 2, 4];

export async function fuzz(input: Buffer): Promise<void> {
  const reads = [[Buffer.from(preface), encodeFrame(record(frameTypes.settings, 0, 0, []))]];
  for (const each of splitRecords(input)) {
    const bytes = each[0] & raw ? each.subarray(1) : encodeFrame(each);
    const offset = each[0] & splitsRead ? bytes.length >> 1 : bytes.length;
    reads.at(-1).push(bytes.subarray(0, offset));
    if (each[0] & (endsRead | splitsRead)) reads.push([bytes.subarray(offset)]);
  }
  checkOutput(
    await runConnection(
      'http2',
      reads.map((parts) => Buffer.concat(parts)),
    ),
  );
}

function encodeFrame(record: Buffer): Buffer {
  const [, type, frameFlags, stream] = record;
  const payload = record.subarray(4);
  return Buffer.concat([Buffer.of(0, payload.length >> 8, payload.length, type, frameFlags, 0, 0, 0, stream), payload]);
}

function checkOutput(output: Buffer): void {
  const decoder = new HpackDecoder();
  const states = new Map<number, 'open' | 'closed'>();
  for (let offset = 0, end = 0; offset < output.length; offset = end) {
    end = offset + 9 + output.readUIntBE(offset, 3);
    assert(end <= output.length && end - offset <= 9 + 16_384, 'a truncated or oversized frame');
    const [type, frameFlags, id] = [output[offset + 3], output[offset + 4], output.readUInt32BE(offset + 5)];
    if (type === frameTypes.resetStream) states.set(id, 'closed');
    if (type !== frameTypes.data && type !== frameTypes.headers) continue;
    assert.notEqual(states.get(id), 'closed', 'a frame after the end of its stream');
    if (type === frameTypes.data) assert(states.has(id), 'DATA before HEADERS');
    else decoder.read(output, offset + 9, end, { onField() {} });
    states.set(id, frameFlags & flags.endStream ? 'closed' : 'open');
  }
}

const record = (type, frameFlags, id, payload) => Buffer.of(endsRead, type, frameFlags, id, ...Buffer.from(payload));
const text = (value) => [value.length, ...Buffer.from(value)];
const block = (method, path, fields = {}) =>
  Object.entries({ ':method': method, ':scheme': 'http', ':path': path, ...fields }).flatMap(([name, value]) => [
    0x40,
    ...text(name),
    ...text(value),
  ]);
const headers = (id, ...request) => record(frameTypes.headers, flags.endHeaders, id, block(...request));
const call = (id, path, fields = {}) => headers(id, 'POST', path, { 'content-type': 'application/grpc', ...fields });
const data = (id, payload, frameFlags = flags.endStream) => record(frameTypes.data, frameFlags, id, payload);
const message = (bytes, compressed = 0) => [compressed, 0, 0, bytes.length >> 8, bytes.length, ...bytes];

export function seeds(): Buffer[] {
  const prng = new Prng(1, 'http2 seeds');
  const key = Buffer.of(0x0a, 1, 97);
  const smallWindow = record(frameTypes.settings, 0, 0, [0, 4, 0, 0, 0, 3, 0, 1, 0, 0, 0, 0]);
  const windowUpdate = (id) => record(frameTypes.windowUpdate, 0, id, [0, 0, 1, 0]);
  const reset = record(frameTypes.resetStream, 0, 1, [0, 0, 0, 8]);
  const put = [call(3, '/etcdserverpb.KV/Put', { 'grpc-timeout': '1S' }), data(3, message(key))];
  const renewal = data(
    1,
    Array(4)
      .fill(message([8, 1]))
      .flat(),
    0,
  );
  return [
    ...[...declaredMethods().keys()].map((name) => [
      call(1, name),
      data(1, message(randomRequest(methodTypes(name).request, prng))),
    ]),
    [call(1, '/etcdserverpb.KV/Range', { 'grpc-encoding': 'gzip' }), data(1, message(gzipSync(key), 1))],
    [
      smallWindow,
      call(1, '/etcdserverpb.Watch/Watch'),
      data(1, message([0x0a, 3, ...key]), 0),
      ...put,
      windowUpdate(1),
      reset,
    ],
    [call(1, '/etcdserverpb.Lease/LeaseKeepAlive'), renewal, renewal, record(frameTypes.headers, 5, 1, [])],
    [
      smallWindow,
      headers(1, 'POST', '/v3/watch'),
      data(1, '{"create_request":{"key":"YQ=="}}'),
      ...put,
      windowUpdate(1),
      reset,
    ],
    [
      headers(1, 'POST', '/v3/lease/keepalive', { expect: '100-continue' }),
      data(1, '{"ID":1}'.repeat(5), 0),
      data(1, ''),
    ],
    [
      headers(1, 'POST', '/v3/kv/range', { 'content-length': '2' }),
      data(1, '\x01{}\0', flags.padded | flags.endStream),
    ],
    [
      record(frameTypes.headers, 1, 1, []),
      record(frameTypes.continuation, 4, 1, block('HEAD', '/version')),
      windowUpdate(0),
    ],
    [
      headers(1, 'GET', '/health'),
      record(frameTypes.priority, 0, 1, [0, 0, 0, 0, 1]),
      record(frameTypes.ping, 0, 0, '12345678'),
    ],
  ].map((records) => joinRecords(...records));
}
