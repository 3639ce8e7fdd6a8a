/**
 * Compares the encoder for large watch responses with the regular one.
 * @module-tag slow
 */
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { emptyBytes } from '../../../../../src/base/bytes.ts';
import { runToCompletion, type Steps } from '../../../../../src/base/steps.ts';
import { type LargeRevisionEvents, toEventViews } from '../../../../../src/core/store/mvcc/events.ts';
import { createDetachedVersion } from '../../../../../src/core/store/mvcc/memory/version-writer.ts';
import { protobufToJson } from '../../../../../src/server/api/gateway/json/encode.ts';
import { encodeJsonParts } from '../../../../../src/server/api/gateway/json/encode-parts.ts';
import { JsonTypes } from '../../../../../src/server/api/gateway/json/schema.ts';
import { ResponseHeaders } from '../../../../../src/server/api/header.ts';
import { buildLargeWatchResponses } from '../../../../../src/server/api/wire/encode/large-watch-responses.ts';
import { EventCache, WatchResponses, watchIdField } from '../../../../../src/server/api/wire/encode/watch-responses.ts';
import { FakeMember } from '../../fake-member.ts';
import { sentMessages } from '../sent-messages.ts';

const bytes = fc.uint8Array({ maxLength: 200 });
const contents = fc.record({
  key: bytes,
  sub: fc.nat(2),
  createRevision: fc.integer({ min: 1, max: 2 ** 40 }),
  modRevision: fc.integer({ min: 1, max: 2 ** 40 }),
  version: fc.integer({ min: 1, max: 300 }),
  value: bytes,
  lease: fc.constantFrom(0n, 7n, -1n),
});
const puts = contents.map(createDetachedVersion);
const deletes = contents.map((put) =>
  createDetachedVersion({ ...put, createRevision: 0, version: 0, value: emptyBytes, lease: 0n }),
);
const changes = fc.array(fc.tuple(fc.oneof(puts, deletes), fc.option(puts, { nil: undefined })), { minLength: 1 });

/** Often so small that few events fit. */
const limits = fc.option(fc.oneof(fc.integer({ min: 50, max: 300 }), fc.integer({ min: 50, max: 3_000 })), {
  nil: undefined,
});

function* ready(events: LargeRevisionEvents): Steps<LargeRevisionEvents> {
  yield;
  return events;
}

test('both encoders produce the same bytes, fragments and JSON', async () => {
  const type = new JsonTypes().lookup('etcdserverpb.WatchResponse');
  const header = new ResponseHeaders(new FakeMember()).field(5).bytes;
  let fragmented = 0;
  await fc.assert(
    fc.property(changes, fc.boolean(), limits, fc.constantFrom(0n, 3n), (list, prevKv, bytesMax, id) => {
      const events = {
        changes: list.map(([change]) => change),
        prevValues: prevKv ? list.map(([, before]) => before) : undefined,
      };
      const frame = { header, watchId: watchIdField(id) };
      const regular = new WatchResponses();
      const run = new EventCache().encode(toEventViews(events));
      if (bytesMax === undefined) regular.add(frame, run);
      else regular.addFragmented(frame, run, bytesMax);
      const messages = regular.take();
      if (messages === undefined) throw new Error('there are events');
      const expected = sentMessages(messages);
      if (expected.length > 1) fragmented++;
      const actual = runToCompletion(buildLargeWatchResponses(frame, ready(events), bytesMax));
      for (const each of actual) runToCompletion(each.measure());
      expect(actual.map((each) => Buffer.from(each.toBytes()).toString('hex'))).toEqual(
        expected.map((each) => Buffer.from(each).toString('hex')),
      );
      expect(actual.map((each) => [...encodeJsonParts(type, each)].join(''))).toEqual(
        expected.map((each) => protobufToJson(type, each)),
      );
    }),
    { numRuns: 300 },
  );
  expect(fragmented).toBeGreaterThan(50);
});
