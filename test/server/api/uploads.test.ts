/** Tests that concurrent uploads on real sockets are slowed down instead of rejected (V6), with Node's HTTP clients. */

import { once } from 'node:events';
import { connect } from 'node:http2';
import { text } from 'node:stream/consumers';
import { expect, onTestFinished, test } from 'vitest';
import { Scheduler } from '../../../src/platform/scheduler.ts';
import { wire } from '../../../src/server/api/wire/messages.ts';
import { HttpStream, httpRequest } from './gateway/http-client.ts';
import { bytes, Fixture, type FixtureOptions, framed } from './wire-client.ts';

async function start(options: FixtureOptions = {}) {
  const fixture = await Fixture.start(options);
  const session = connect(`http://127.0.0.1:${fixture.port}`, { maxSessionMemory: 1_000 });
  onTestFinished(async () => {
    session.destroy();
    await fixture.stop();
  });
  const post = (path: string, headers = {}) =>
    session.request({ ':method': 'POST', ':path': path, ...headers }).on('error', () => {});
  const grpc = (method: string) => post(`/etcdserverpb.${method}`, { 'content-type': 'application/grpc' });
  return { fixture, post, grpc };
}

type Port = Awaited<ReturnType<typeof start>>;

const value = Buffer.alloc(1_000_000, 'v');
const grpcPut = framed([wire.PutRequest.encode({ key: bytes('k'), value })]);
const grpcWatch = framed([wire.WatchRequest.encode({ createRequest: { key: value } })]);
const jsonPut = Buffer.from(JSON.stringify({ key: btoa('k'), value: value.toString('base64') }));
const jsonWatch = Buffer.from(JSON.stringify({ create_request: { key: value.toString('base64') } }));

/** Each sends a message of 1 MB, and returns whether it was accepted. */
const senders: Record<string, (port: Port) => Promise<boolean>> = {
  gRPC: async ({ grpc }) => (await text(grpc('KV/Put').end(grpcPut))).length > 0,
  'a gRPC stream': async ({ grpc }) => {
    const stream = grpc('Watch/Watch');
    stream.write(grpcWatch);
    const [headers] = await once(stream, 'response');
    stream.close(8);
    return headers['grpc-status'] === undefined;
  },
  'JSON over HTTP/2': async ({ post }) =>
    (await text(post('/v3/kv/put', { 'content-length': jsonPut.length }).end(jsonPut))).includes('revision'),
  'a JSON stream over HTTP/2': async ({ post }) => {
    const stream = post('/v3/watch');
    stream.write(jsonWatch);
    const [chunk] = await once(stream, 'data');
    stream.close(8);
    return String(chunk).includes('"created":true');
  },
  'JSON over HTTP/1.1': async ({ fixture }) => (await httpRequest(fixture.port, '/v3/kv/put', jsonPut)).status === 200,
};

test.each(Object.keys(senders))(
  'concurrent uploads of 1 MB succeed with %s',
  { tags: ['slow'], timeout: 120_000 },
  async (name) => {
    // JSON is slower to parse, so it gets fewer uploads and lower limits.
    const isJson = name.includes('JSON');
    const uploads = isJson ? { reservedBytesMax: 8_000_000, unreservedBytesMax: 40_000_000 } : {};
    const port = await start({ accept: { uploads } });
    const count = isJson ? 80 : 200;
    const results = await Promise.all(Array.from({ length: count }, () => senders[name]?.(port)));
    expect(results.filter((isAccepted) => isAccepted)).toHaveLength(count);
  },
);

test.each(Object.keys(senders))(
  'stalled uploads give way to %s, and can finish later',
  { tags: ['slow'] },
  async (name) => {
    const uploads = { reservedBytesMax: 200_000 };
    const port = await start({ accept: { uploads } });
    const stalled = [0, 1].map(() => port.grpc('KV/Put'));
    for (const stream of stalled) stream.write(grpcPut.subarray(0, 50_000));
    await once(port.grpc('KV/Range').end(framed([bytes('\n\x01k')])), 'response');
    expect(await senders[name]?.(port)).toBe(true);
    for (const stream of stalled) expect(await text(stream.end(grpcPut.subarray(50_000)))).not.toBe('');
  },
);

test('a stalled JSON body beyond the limit gets status 429, and is counted', async () => {
  const { fixture } = await start({ accept: { uploads: { unreservedBytesMax: 50_000 } } });
  const stalled = HttpStream.open(fixture.port, '/v3/kv/put');
  onTestFinished(() => stalled.destroy());
  stalled.send(`{"key":"${'A'.repeat(100_000)}`);
  await expect.poll(() => stalled.received, { timeout: 20_000 }).toMatch(/^HTTP\/1.1 429.*too many requests/s);
  expect((await fixture.metrics.page(new Scheduler())).text).toContain(
    'client_limit_refused_total{limit="json_bytes"} 1',
  );
});
