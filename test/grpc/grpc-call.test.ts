/** Calls on HTTP/2 streams, at the moments that go wrong. */
import { connect } from 'node:http2';
import { expect, test, vi } from 'vitest';
import { Call } from '../../src/grpc/grpc-call.ts';
import type { Peer } from '../../src/grpc/grpc-peer.ts';
import type { RequestHead } from '../../src/h2/request-head.ts';
import type { Stream } from '../../src/h2/stream.ts';
import { wire } from '../../src/wire/messages.ts';
import { bytes, Fixture, framed, until } from '../services/wire-client.ts';

const methods = ['KV/Put', 'Lease/LeaseKeepAlive', 'Watch/Watch', 'Maintenance/Snapshot', 'No/Such'];
/** Nothing; half a head; half a message; one that is compressed; an empty message. */
const beginnings = ['', '\0\0\0', `\0\0\0\x0f\xff${'x'.repeat(3_000)}`, '\x01\0\0\0\0', '\0\0\0\0\0'];

test('a stream that is reset at any moment of its call harms nobody, and leaves no call under way', async () => {
  const fixture = await Fixture.start();
  const session = connect(`http://127.0.0.1:${fixture.port}`);
  session.on('error', () => {});
  for (const name of methods)
    for (const beginning of beginnings)
      for (const turns of [0, 1, 4, 20]) {
        const path = `/etcdserverpb.${name}`;
        const stream = session.request({ ':method': 'POST', ':path': path, 'content-type': 'application/grpc' });
        stream.on('error', () => {});
        if (beginning !== '') stream.write(Buffer.from(beginning, 'latin1'));
        for (let i = 0; i < turns; i++) await new Promise((resolve) => setImmediate(resolve));
        stream.close(8);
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
    .then((answer) => ('code' in answer ? answer : { text: 'OK' }));
  expect(text).toBe('OK');
  expect(fixture.bugs).toEqual([]);
  session.destroy();
  await until(() => fixture.listener.count <= 1, 'the connection is gone');
  await fixture.stop();
});

test.each([true, false])(
  'a message past the queue counts against the budget of unread answers, which admits it: %s',
  (admits) => {
    const [mayKeep, trySend] = [vi.fn(() => admits), vi.fn(() => true)];
    const peer = { mayKeep, keepsPart: () => {}, statusText: () => '' } as unknown as Peer;
    const call = new Call({ trySend, end: () => {} } as unknown as Stream, {} as RequestHead, peer);
    expect([call.trySend(new DataView(new ArrayBuffer(9)), 9), call.over]).toEqual([admits, !admits]);
    expect([mayKeep.mock.calls, trySend.mock.calls.length]).toEqual([[[9, 1]], admits ? 1 : 0]);
  },
);
