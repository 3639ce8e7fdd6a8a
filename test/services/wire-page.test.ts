/**
 * Every declared method is implemented, and the HTTP endpoints listed in docs/reference/api.md exist.
 * @module-tag slow
 */
import { readFileSync } from 'node:fs';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { declaredMethods } from '../../src/wire/codec.ts';
import { codes } from '../../src/wire/errors.ts';
import { int64Of } from '../../src/wire/int64.ts';
import { wire } from '../../src/wire/messages.ts';
import { otherMember } from './fake-member.ts';
import { Fixture, type Status } from './wire-client.ts';

const text = readFileSync(new URL('../../docs/reference/api.md', import.meta.url), 'utf8');

let fixture: Fixture;
beforeEach(async () => {
  fixture = await Fixture.start();
});
afterEach(async () => {
  await fixture.stop();
  expect(fixture.bugs).toEqual([]);
});

/** For the service that changes members: about one that there is. */
const request = wire.MemberRemoveRequest.encode({ ID: int64Of(otherMember) });

/** How a call ends that asks for nothing; a stream is half-closed at once, and left if it goes on. */
async function ends(name: string, kind: string): Promise<Status> {
  const client = fixture.client();
  if (kind === 'unary') {
    // A campaign waits for the lock above it: that, too, is an answer.
    const asked = name.startsWith('/etcdserverpb.Cluster/') ? request : new Uint8Array(0);
    const answer = await client.raw(name, asked, {}, 2_000);
    return 'code' in answer ? answer : { code: codes.OK, text: '' };
  }
  const stream = kind === 'bidi_stream' ? client.bidi(name) : client.serverStream(name, new Uint8Array(0));
  stream.end();
  const left = setTimeout(() => stream.cancel(), 200);
  return stream.status.finally(() => clearTimeout(left));
}

test('every declared method is implemented', async () => {
  for (const [name, kind] of declaredMethods()) {
    const end = await ends(name, kind);
    expect(end.code, `${name}: ${end.text}`).not.toBe(codes.Unimplemented);
  }
});

test('the listed HTTP endpoints have the documented status', async () => {
  const statuses = new Map<string, number>();
  for (const [, first = '', here] of text.matchAll(/^\| (`\/[^|]*) \| ([^|]*) \|$/gm)) {
    for (const [, path = ''] of first.matchAll(/`([^`]+)`/g)) {
      const { status } = await fetch(`http://127.0.0.1:${fixture.port}${path.replace('…', 'x')}`);
      expect(status, path).toBe(here === '404' ? 404 : 200);
      statuses.set(path, status);
    }
  }
  expect([...statuses.keys()]).toEqual(
    expect.arrayContaining(['/version', '/health', '/livez', '/readyz', '/metrics']),
  );
});
