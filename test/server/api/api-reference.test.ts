/**
 * Every declared method is implemented, and the HTTP endpoints listed in docs/reference/api.md exist.
 * @module-tag slow
 */
import { readFileSync } from 'node:fs';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { declaredMethods } from '../../../src/server/api/wire/codec.ts';
import { toInt64 } from '../../../src/server/api/wire/int64.ts';
import { wire } from '../../../src/server/api/wire/messages.ts';
import { codes } from '../../../src/transport/rpc/status.ts';
import { otherMember } from './fake-member.ts';
import { Fixture, type Status } from './wire-client.ts';

const text = readFileSync(new URL('../../../docs/reference/api.md', import.meta.url), 'utf8');

let fixture: Fixture;
beforeEach(async () => {
  fixture = await Fixture.start();
});
afterEach(() => fixture.stop());

/** A Cluster request that names an existing member. */
const request = wire.MemberRemoveRequest.encode({ ID: toInt64(otherMember) });

/** Returns the status of an empty request. A stream is half-closed immediately, and canceled if it stays open. */
async function callStatus(name: string, kind: string): Promise<Status> {
  const client = fixture.client();
  if (kind === 'unary') {
    // Campaign waits behind the earlier Lock until its deadline, which also shows that it is implemented.
    const body = name.startsWith('/etcdserverpb.Cluster/') ? request : new Uint8Array(0);
    const response = await client.raw(name, body, {}, 2_000);
    return 'code' in response ? response : { code: codes.OK, text: '' };
  }
  const stream = kind === 'bidi_stream' ? client.bidi(name) : client.serverStream(name, new Uint8Array(0));
  stream.end();
  const timer = setTimeout(() => stream.cancel(), 200);
  return stream.status.finally(() => clearTimeout(timer));
}

test('every declared method is implemented', async () => {
  for (const [name, kind] of declaredMethods()) {
    const end = await callStatus(name, kind);
    expect(end.code, `${name}: ${end.text}`).not.toBe(codes.Unimplemented);
  }
});

test('the listed HTTP endpoints have the documented status', async () => {
  const statuses = new Map<string, number>();
  for (const [, first = '', here] of text.matchAll(/^\| (`\/[^|]*) \| ([^|]*) \|$/gm)) {
    for (const [, path = ''] of first.matchAll(/`([^`]+)`/g)) {
      const method = here.startsWith('A POST') ? 'POST' : 'GET';
      const { status } = await fetch(`http://127.0.0.1:${fixture.port}${path.replace('…', 'x')}`, { method });
      expect(status, path).toBe(here.startsWith('404') ? 404 : 200);
      statuses.set(path, status);
    }
  }
  expect([...statuses.keys()]).toEqual(
    expect.arrayContaining(['/version', '/health', '/livez', '/readyz', '/metrics']),
  );
});
