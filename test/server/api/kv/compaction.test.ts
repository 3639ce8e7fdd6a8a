/**
 * Tests compaction and its effect on reads, watches and hashes. Error texts and codes are those of etcd 3.4.23 (C76).
 */
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { toNumber } from '../../../../src/server/api/wire/int64.ts';
import { type WatchResponse, wire } from '../../../../src/server/api/wire/messages.ts';
import { FakeMember } from '../fake-member.ts';
import { bytes, Fixture, type WireClient } from '../wire-client.ts';

let fixture: Fixture;
let client: WireClient;
beforeEach(async () => {
  fixture = await Fixture.start({ member: new FakeMember() });
  client = fixture.client();
});
afterEach(() => fixture.stop());

const compacted = { code: 11, text: 'etcdserver: mvcc: required revision has been compacted' };
const future = { code: 11, text: 'etcdserver: mvcc: required revision is a future revision' };

const compact = (revision: number, physical = false) =>
  client.call('/etcdserverpb.KV/Compact', wire.CompactionRequest, wire.CompactionResponse, { revision, physical });
const put = (name: string, value: string) =>
  client.call('/etcdserverpb.KV/Put', wire.PutRequest, wire.PutResponse, { key: bytes(name), value: bytes(value) });
const del = (name: string) =>
  client.call('/etcdserverpb.KV/DeleteRange', wire.DeleteRangeRequest, wire.DeleteRangeResponse, { key: bytes(name) });
const range = (revision: number) =>
  client.call('/etcdserverpb.KV/Range', wire.RangeRequest, wire.RangeResponse, {
    key: bytes('\0'),
    rangeEnd: bytes('\0'),
    revision,
  });
const hashKv = (revision: number) =>
  client.call('/etcdserverpb.Maintenance/HashKV', wire.HashKVRequest, wire.HashKVResponse, { revision });

describe('Compact', () => {
  test('only moves forward, returns the store revision, and supports physical compaction', async () => {
    for (const revision of [-9, -1]) await expect(compact(revision)).rejects.toEqual(compacted);
    await expect(compact(2)).rejects.toEqual(future);
    expect(toNumber((await compact(0)).header?.revision ?? 0)).toBe(1);
    await expect(compact(0)).rejects.toEqual(compacted);
    for (const value of ['1', '2', '3']) await put('a', value);
    expect(toNumber((await compact(3)).header?.revision ?? 0)).toBe(4);
    expect(fixture.member.state.compaction.position).toEqual({ revision: 2, sub: 0 });
    expect(toNumber((await compact(4, true)).header?.revision ?? 0)).toBe(4);
    expect(fixture.member.state.compaction.position).toBeUndefined();
    await expect(compact(4, true)).rejects.toEqual(compacted);
  });

  test('reports a timeout of the proposal or of the physical removal', async () => {
    await put('a', '1');
    fixture.member.failWith = 'timedOut';
    const timedOut = { code: 14, text: 'etcdserver: request timed out' };
    await expect(compact(2, true)).rejects.toEqual(timedOut);
    fixture.member.failWith = undefined;
    fixture.member.sweepFailsWith = 'timedOut';
    await expect(compact(2, true)).rejects.toEqual(timedOut);
    await expect(compact(2)).rejects.toEqual(compacted);
  });
});

describe('after a compaction', () => {
  test('reads and hashes fail below the compacted revision and succeed at it', async () => {
    for (const value of ['1', '2', '3']) await put('a', value);
    const [hash, now] = [await hashKv(3), await hashKv(0)];
    await compact(3);
    for (const revision of [1, 2]) await expect(range(revision)).rejects.toEqual(compacted);
    expect((await range(3)).kvs.map(({ modRevision }) => toNumber(modRevision))).toEqual([3]);
    await expect(range(5)).rejects.toEqual(future);
    await expect(hashKv(2)).rejects.toEqual(compacted);
    expect((await hashKv(3)).hash).toBe(hash.hash);
    expect(hash.hash).not.toBe(now.hash);
    const after = await hashKv(4);
    expect([after.hash, toNumber(after.compactRevision)]).toEqual([now.hash, 3]);
  });

  test('an earlier watch is canceled; one from the compacted revision gets all events, with prev_kv where it still exists', async () => {
    const watch = client.watch();
    const nextSummary = async (): Promise<unknown> => {
      const { created, canceled, compactRevision, events, cancelReason }: WatchResponse = await watch.next();
      if (created) return 'created';
      if (canceled) return `canceled ${toNumber(compactRevision)}${cancelReason}`;
      return events.map(({ type, kv, prevKv }) => {
        const previous = prevKv === null ? '' : ` was @${toNumber(prevKv.modRevision)}`;
        return `${type === 1 ? 'delete' : 'put'} @${toNumber(kv?.modRevision ?? 0)}${previous}`;
      });
    };
    const create = (startRevision: number) =>
      watch.send({ createRequest: { key: bytes('\0'), rangeEnd: bytes('\0'), startRevision, prevKv: true } });
    await put('a', '1');
    await put('a', '2');
    await del('a');
    await put('b', '1');
    await put('b', '2');
    for (const revision of [3, 4]) {
      await compact(revision, revision === 4);
      create(revision - 1);
      expect(await nextSummary()).toBe('created');
      expect(await nextSummary()).toBe(`canceled ${revision}`);
    }
    create(4);
    expect(await nextSummary()).toBe('created');
    // etcd 3.4 forgets deletions at the compacted revision; newer ones keep them, as a watch may begin there.
    expect(await nextSummary()).toEqual(['delete @4', 'put @5', 'put @6 was @5']);
  });

  test('a watcher whose undelivered events are compacted is canceled, and a synced one continues', async () => {
    const [synced, lagging] = [client.watch(), client.watch()];
    synced.send({ createRequest: { key: bytes('b') } });
    expect((await synced.next()).created).toBe(true);
    await put('b', '1');
    expect((await synced.next()).events.length).toBe(1);
    lagging.send({ createRequest: { key: bytes('a'), startRevision: 3 } });
    expect((await lagging.next()).created).toBe(true);
    // These run synchronously, so the stream cannot deliver the events before the compaction.
    for (const value of ['2', '3', '4']) fixture.member.put('a', value);
    fixture.member.apply({ type: 'compact', revision: 5 });
    const { canceled, compactRevision } = await lagging.next();
    expect([canceled, toNumber(compactRevision)]).toEqual([true, 5]);

    await put('b', '2');
    const { events } = await synced.next();
    expect(events.map(({ kv }) => toNumber(kv?.modRevision ?? 0))).toEqual([6]);
  });
});
