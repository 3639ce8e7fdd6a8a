/**
 * Clients that ask for much and take nothing (their HTTP/2 windows are closed), on a real member: its memory stays bounded, and others are
 * served meanwhile. Who takes it after all gets all of it.
 * @module-tag slow
 */
import { type ClientHttp2Session, connect } from 'node:http2';
import { afterEach, expect, test, vi } from 'vitest';
import { ProcessCluster } from '../../cluster/cluster.ts';
import { wire } from '../../src/wire/messages.ts';
import { bytes } from '../services/wire-client.ts';
import { Caller, insist, lineTo, residentBytes } from './wire.ts';

const mebibyte = 1024 * 1024;
const connections = 8;
const callsEach = 200;
/** A few parts of each answer, the member itself, and what the allocator does not give back. */
const residentBytesMax = 700 * mebibyte;

const open: { close(): unknown }[] = [];
afterEach(async () => {
  for (const each of open.splice(0).reverse()) await each.close();
});

test(`${connections * callsEach} answers of 1 MiB that nobody takes`, { timeout: 120_000 }, async () => {
  const cluster = await ProcessCluster.start({ members: 1, proxied: false, flags: ['--log-level=error'] });
  open.push({ close: () => cluster.stop() });
  await cluster.ready(60_000);
  const [member] = cluster.members;
  if (member === undefined) throw new Error('a cluster of one has one member');
  const line = lineTo(member.endpoint);
  open.push(line);
  const caller = new Caller(line.client);
  await insist(() => caller.put('big', Buffer.alloc(mebibyte, 7)));
  const body = wire.RangeRequest.encode({ key: bytes('big') });
  const framed = Buffer.concat([Buffer.from([0, 0, 0, 0, body.length]), body]);
  const ends = { whole: 0, broken: 0 };
  const sessions: ClientHttp2Session[] = [];
  for (let at = 0; at < connections; at++) {
    const session = connect(`http://${member.endpoint}`, { settings: { initialWindowSize: 0 } });
    session.on('error', () => {});
    open.push({ close: () => session.destroy() });
    sessions.push(session);
    for (let call = 0; call < callsEach; call++) {
      const headers = { ':method': 'POST', ':path': '/etcdserverpb.KV/Range', 'content-type': 'application/grpc' };
      const stream = session.request({ ...headers, te: 'trailers' });
      let taken = 0;
      stream.on('error', () => {});
      stream.on('data', (chunk: Buffer) => {
        taken += chunk.length;
      });
      stream.on('close', () => ends[taken > mebibyte ? 'whole' : 'broken']++);
      stream.end(framed);
    }
  }
  for (let puts = 0; puts < 200; puts++) {
    await insist(() => caller.put('alive'), 10_000);
    expect(residentBytes(member.pid)).toBeLessThan(residentBytesMax);
  }
  expect(ends).toEqual({ whole: 0, broken: 0 });
  const [one] = sessions;
  one?.settings({ initialWindowSize: 2 * mebibyte });
  one?.setLocalWindowSize(64 * mebibyte);
  await vi.waitFor(() => expect(ends).toEqual({ whole: callsEach, broken: 0 }), 60_000);
  expect(sessions.some((session) => session.destroyed)).toBe(false);
  expect(member.exits, member.logTail()).toEqual([]);
});
