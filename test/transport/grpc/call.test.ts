/** Tests RPC cancellation and send budget accounting. */

import { connect } from 'node:http2';
import { setImmediate } from 'node:timers/promises';
import { expect, test, vi } from 'vitest';
import { transportErrors } from '../../../src/server/api/wire/errors.ts';
import { wire } from '../../../src/server/api/wire/messages.ts';
import { Call, type CallConnection } from '../../../src/transport/grpc/call.ts';
import type { RequestHeaders } from '../../../src/transport/http2/request-headers.ts';
import type { Stream } from '../../../src/transport/http2/stream.ts';
import type { Incoming } from '../../../src/transport/rpc/service.ts';
import { bytes, Fixture, framed, until } from '../../server/api/wire-client.ts';

const methods = ['KV/Put', 'Lease/LeaseKeepAlive', 'Watch/Watch', 'Maintenance/Snapshot', 'No/Such'];
/** No bytes, a partial prefix, a partial message, a compressed message, and an empty message. */
const bodies = ['', '\0\0\0', `\0\0\0\x0f\xff${'x'.repeat(3_000)}`, '\x01\0\0\0\0', '\0\0\0\0\0'];

test('a stream reset at any point of an RPC causes no error and leaks nothing', async () => {
  const fixture = await Fixture.start();
  const session = connect(`http://127.0.0.1:${fixture.port}`);
  session.on('error', () => {});
  for (const name of methods) {
    for (const body of bodies) {
      for (const iterations of [0, 1, 4, 20]) {
        const path = `/etcdserverpb.${name}`;
        const stream = session.request({ ':method': 'POST', ':path': path, 'content-type': 'application/grpc' });
        stream.on('error', () => {});
        if (body !== '') stream.write(Buffer.from(body, 'latin1'));
        for (let i = 0; i < iterations; i++) await setImmediate();
        stream.close(8);
      }
    }
  }
  const create = wire.WatchRequest.encode({ createRequest: { key: bytes('k') } });
  const watch = session.request({
    ':method': 'POST',
    ':path': '/etcdserverpb.Watch/Watch',
    'content-type': 'application/grpc',
  });
  watch.on('error', () => {});
  watch.write(framed([create]));
  await until(() => fixture.member.hub.count === 1, 'the watch is there');
  watch.close(8);
  await until(() => fixture.member.hub.count === 0, 'no watcher is left');
  const { text } = await fixture
    .client()
    .raw('/etcdserverpb.KV/Put', bytes('\n\x01k'))
    .then((response) => ('code' in response ? response : { text: 'OK' }));
  expect(text).toBe('OK');
  expect(fixture.bugs).toEqual([]);
  session.destroy();
  await until(() => fixture.listener.count <= 1, 'the connection is gone');
  await fixture.stop();
});

test.each([true, false])('trySend respects the send budget (accepted: %s)', (accepts) => {
  const [tryReserveResponse, trySend] = [vi.fn(() => accepts), vi.fn(() => true)];
  const connection = {
    tryReserveResponse,
    options: { errors: transportErrors(() => {}) },
    encodeStatusMessage: () => '',
  } as unknown as CallConnection;
  const call = new Call({ trySend, end: () => {} } as unknown as Stream, {} as RequestHeaders, connection);
  expect([call.trySend(new DataView(new ArrayBuffer(9)), 9), call.hasEnded]).toEqual([accepts, !accepts]);
  expect([tryReserveResponse.mock.calls, trySend.mock.calls.length]).toEqual([[[9, 1]], accepts ? 1 : 0]);
});

test.each([true, false])(
  'a half-close behind a pause waits for a reset that follows it (reset: %s)',
  async (isReset) => {
    const call = new Call({} as Stream, {} as RequestHeaders, {} as CallConnection);
    const sink = { message: vi.fn(), end: vi.fn() };
    const started = Promise.withResolvers<Incoming>();
    call.begin({ kind: 'bidi', call: started.resolve });
    const incoming = await started.promise;
    incoming.listen(sink);
    incoming.pause();
    call.onHalfClose();
    incoming.resume();
    await setImmediate();
    if (isReset) call.onAbort();
    await setImmediate();
    await setImmediate();
    expect(sink.end).toHaveBeenCalledTimes(isReset ? 0 : 1);
  },
);
