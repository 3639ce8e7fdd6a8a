/**
 * Clients request large responses with closed HTTP/2 windows. The member's memory stays bounded, other clients are
 * served, and a client that opens its window receives everything.
 * @module-tag slow
 */
import { type ClientHttp2Session, connect } from 'node:http2';
import { afterEach, expect, test, vi } from 'vitest';
import { ProcessCluster } from '../../../cluster/launcher/cluster.ts';
import { retry } from '../../../cluster/launcher/poll.ts';
import { wire } from '../../../src/server/api/wire/messages.ts';
import { bytes } from '../../server/api/wire-client.ts';
import { openConnection, residentBytes, TestClient } from '../support/helpers.ts';

const mebibyte = 1024 * 1024;
const connections = 8;
const callsEach = 200;
/** Allows for a few chunks of each response, the member itself, and memory that the allocator retains. */
const residentBytesMax = 700 * mebibyte;

const open: { close(): unknown }[] = [];
afterEach(async () => {
  for (const each of open.splice(0).reverse()) await each.close();
});

test(`${connections * callsEach} unread responses of 1 MiB`, { timeout: 120_000 }, async () => {
  const cluster = await ProcessCluster.start({ members: 1, proxied: false, flags: ['--log-level=error'] });
  open.push({ close: () => cluster.stop() });
  await cluster.ready(60_000);
  const [member] = cluster.members;
  if (member === undefined) throw new Error('a cluster of one has one member');
  const connection = openConnection(member.endpoint);
  open.push(connection);
  const client = new TestClient(connection.client);
  await retry(() => client.put('big', Buffer.alloc(mebibyte, 7)));
  const body = wire.RangeRequest.encode({ key: bytes('big') });
  const framed = Buffer.concat([Buffer.from([0, 0, 0, 0, body.length]), body]);
  const outcomes = { whole: 0, broken: 0 };
  const sessions: ClientHttp2Session[] = [];
  for (let at = 0; at < connections; at++) {
    const session = connect(`http://${member.endpoint}`, { settings: { initialWindowSize: 0 } });
    session.on('error', () => {});
    open.push({ close: () => session.destroy() });
    sessions.push(session);
    for (let call = 0; call < callsEach; call++) {
      const headers = { ':method': 'POST', ':path': '/etcdserverpb.KV/Range', 'content-type': 'application/grpc' };
      const stream = session.request({ ...headers, te: 'trailers' });
      let receivedBytes = 0;
      stream.on('error', () => {});
      stream.on('data', (chunk: Buffer) => {
        receivedBytes += chunk.length;
      });
      stream.on('close', () => outcomes[receivedBytes > mebibyte ? 'whole' : 'broken']++);
      stream.end(framed);
    }
  }
  for (let puts = 0; puts < 200; puts++) {
    await retry(() => client.put('alive'), 10_000);
    expect(residentBytes(member.pid)).toBeLessThan(residentBytesMax);
  }
  expect(outcomes).toEqual({ whole: 0, broken: 0 });
  const [one] = sessions;
  one?.settings({ initialWindowSize: 2 * mebibyte });
  one?.setLocalWindowSize(64 * mebibyte);
  await vi.waitFor(() => expect(outcomes).toEqual({ whole: callsEach, broken: 0 }), 60_000);
  expect(sessions.some((session) => session.destroyed)).toBe(false);
  expect(member.exits, member.logTail()).toEqual([]);
});
