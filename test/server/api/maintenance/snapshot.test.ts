/** Tests Maintenance.Snapshot: sizes, the hash, and the release of resources for slow or disconnected clients. */
import { createHash } from 'node:crypto';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { snapshotStreamsMax } from '../../../../src/base/limits.ts';
import type { CallContext } from '../../../../src/server/api/call-context.ts';
import { snapshotMethod } from '../../../../src/server/api/maintenance/snapshot.ts';
import { rpcError } from '../../../../src/server/api/wire/errors.ts';
import { toNumber } from '../../../../src/server/api/wire/int64.ts';
import { wire } from '../../../../src/server/api/wire/messages.ts';
import type { Outgoing, ServerStream } from '../../../../src/transport/rpc/service.ts';
import { fakeApi } from '../fake-api.ts';
import { FakeMember } from '../fake-member.ts';
import { bytes, Fixture, until } from '../wire-client.ts';

const path = '/etcdserverpb.Maintenance/Snapshot';

describe('a snapshot', () => {
  let fixture: Fixture;
  beforeEach(async () => {
    fixture = await Fixture.start();
  });
  afterEach(async () => {
    await fixture.stop();
  });

  test('is sent in chunks with the remaining size, followed by their hash', async () => {
    const pieces = [Buffer.alloc(32 * 1024, 'a'), Buffer.alloc(32 * 1024, 'b'), Buffer.from('rest')];
    fixture.member.snapshotData = { pieces };
    const stream = fixture.client().serverStream(path, bytes(''));
    const next = async () => wire.SnapshotResponse.decode(await stream.next());
    let left = 2 * 32 * 1024 + 4;
    for (const piece of pieces) {
      const message = await next();
      left -= piece.length;
      expect(message.header).toBeNull();
      expect([toNumber(message.remainingBytes), Buffer.compare(message.blob, piece)]).toEqual([left, 0]);
    }
    const last = await next();
    expect(toNumber(last.remainingBytes)).toBe(0);
    expect(Buffer.from(last.blob)).toEqual(createHash('sha256').update(Buffer.concat(pieces)).digest());
    expect((await stream.status).code).toBe(0);
    await until(() => fixture.member.snapshotsOpen === 0, 'the snapshot is closed');
  });

  test('ends with an error and no hash if the backend fails', async () => {
    fixture.member.snapshotData = { pieces: [bytes('some')], failure: rpcError('backendUnreadable') };
    const stream = fixture.client().serverStream(path, bytes(''));
    await stream.next();
    expect(await stream.status).toMatchObject({ code: 14, text: expect.stringContaining('cannot be read now') });
    expect(stream.messages).toEqual([]);
    await until(() => fixture.member.snapshotsOpen === 0, 'the snapshot is closed');
  });

  test('is closed when canceled, which frees its slot', async () => {
    const member = fixture.member;
    member.snapshotData = { pieces: Array.from({ length: 2_000 }, () => Buffer.alloc(32 * 1024)) };
    const client = fixture.client();
    const streams = Array.from({ length: snapshotStreamsMax }, () => client.serverStream(path, bytes('')));
    for (const stream of streams) {
      await stream.next();
      stream.stream.pause();
    }
    const rejected = client.serverStream(path, bytes(''));
    expect(await rejected.status).toEqual({ code: 8, text: 'etcdserver: too many requests' });
    // For clients that do not read, the read-ahead is bounded by the transport's buffer.
    await new Promise((resolve) => setTimeout(resolve, 50));
    expect(member.piecesRead).toBeLessThan(1_500);
    for (const stream of streams) stream.cancel();
    await until(() => member.snapshotsOpen === 0, 'the snapshots are closed');
    const again = client.serverStream(path, bytes(''));
    await again.next();
    again.cancel();
    await until(() => member.snapshotsOpen === 0, 'the last one is closed');
  });
});

test('a client that stalls for too long gets a timeout', async () => {
  const member = new FakeMember();
  member.snapshotData = { pieces: [bytes('one'), bytes('two')] };
  const { call } = snapshotMethod(fakeApi(member), 5) as { call: ServerStream };
  let written = 0;
  const outcome = await new Promise<string>((resolve) => {
    const outgoing: Outgoing = {
      write: () => {
        written++;
        return false;
      },
      whenWritable: () => new Promise(() => undefined),
      end: () => resolve('end'),
      fail: (error) => resolve(error.message),
    };
    const ctx: CallContext = {
      peer: 'x',
      metadata: { get: () => undefined },
      signal: new AbortController().signal,
      timeoutMs: undefined,
    };
    call(bytes(''), outgoing, ctx);
  });
  expect(outcome).toBe('etcdserver: request timed out');
  expect([written, member.snapshotsOpen]).toEqual([1, 0]);
});
