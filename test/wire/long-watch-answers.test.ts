/**
 * Watch responses that are made while they are sent, against those made at once: the same bytes, fragments and JSON.
 * @module-tag slow
 */
import fc from 'fast-check';
import { expect, test } from 'vitest';
import { emptyBytes } from '../../src/base/bytes.ts';
import { finish, type Steps } from '../../src/base/steps.ts';
import { JsonTypes } from '../../src/gateway/json-fields.ts';
import { jsonParts } from '../../src/gateway/json-parts.ts';
import { messageJson } from '../../src/gateway/json-write.ts';
import { Headers } from '../../src/services/header.ts';
import { type LongEvents, viewsOf } from '../../src/state/events.ts';
import { loneVersion } from '../../src/state/version-writer.ts';
import { longResponses } from '../../src/wire/long-watch-answers.ts';
import { EventBytes, WatchResponses, watchIdField } from '../../src/wire/watch-encode.ts';
import { FakeMember } from '../services/fake-member.ts';
import { sent } from '../services/framed.ts';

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
const puts = contents.map(loneVersion);
const deletes = contents.map((put) =>
  loneVersion({ ...put, createRevision: 0, version: 0, value: emptyBytes, lease: 0n }),
);
const changes = fc.array(fc.tuple(fc.oneof(puts, deletes), fc.option(puts, { nil: undefined })), { minLength: 1 });

/** Often so small that few events fit. */
const limits = fc.option(fc.oneof(fc.integer({ min: 50, max: 300 }), fc.integer({ min: 50, max: 3_000 })), {
  nil: undefined,
});

function* ready(events: LongEvents): Steps<LongEvents> {
  yield true;
  return events;
}

test('they are the bytes of the others, in the same fragments, and the JSON of those', () => {
  const type = new JsonTypes().named('etcdserverpb.WatchResponse');
  const header = new Headers(new FakeMember()).field(5).bytes;
  let fragmented = 0;
  fc.assert(
    fc.property(changes, fc.boolean(), limits, fc.constantFrom(0n, 3n), (list, prevKv, bytesMax, id) => {
      const events = {
        changes: list.map(([change]) => change),
        before: prevKv ? list.map(([, before]) => before) : undefined,
      };
      const frame = { header, watchId: watchIdField(id) };
      const others = new WatchResponses();
      const run = new EventBytes().run(viewsOf(events));
      if (bytesMax === undefined) others.add(frame, run);
      else others.addFragmented(frame, run, bytesMax);
      const messages = others.take();
      if (messages === undefined) throw new Error('there are events');
      const wanted = sent(messages);
      if (wanted.length > 1) fragmented++;
      const made = finish(longResponses(frame, ready(events), bytesMax));
      for (const each of made) finish(each.sizing());
      expect(made.map((each) => Buffer.from(each.whole()).toString('hex'))).toEqual(
        wanted.map((each) => Buffer.from(each).toString('hex')),
      );
      expect(made.map((each) => [...jsonParts(type, each)].join(''))).toEqual(
        wanted.map((each) => messageJson(type, each)),
      );
    }),
    { numRuns: 300 },
  );
  expect(fragmented).toBeGreaterThan(50);
});
