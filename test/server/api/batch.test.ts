/** Tests that each call of `leasehold.v1.Batch` behaves as an RPC of its own. Admission has its own tests. */
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { authChange } from '../../../src/core/store/commands/auth-change.ts';
import { internalCaller } from '../../../src/core/store/commands/caller.ts';
import { Logins } from '../../../src/server/api/auth/logins.ts';
import { wire } from '../../../src/server/api/wire/messages.ts';
import { put as putCommand } from '../../core/state/support/commands.ts';
import { FakeMember } from './fake-member.ts';
import { bytes, Fixture } from './wire-client.ts';

let fixture: Fixture;
let logins: Logins;
beforeEach(async () => {
  const member = new FakeMember();
  logins = new Logins(member, { tokenTtlMs: 300_000, bcryptCost: 4 });
  fixture = await Fixture.start({ member, logins });
});
afterEach(() => fixture.stop());

const put = (key: string) => ({ method: '/etcdserverpb.KV/Put', request: wire.PutRequest.encode({ key: bytes(key) }) });
const range = (fields) => ({ method: '/etcdserverpb.KV/Range', request: wire.RangeRequest.encode(fields) });

/** Returns the status of the batch, and its results in the order of the calls. */
async function send(calls, headers = {}) {
  const stream = fixture
    .client()
    .serverStream('/leasehold.v1.Batch/Call', wire.BatchRequest.encode({ calls }), headers);
  const status = await stream.status;
  const results = stream.messages.flatMap((message) => wire.BatchResponse.decode(message).results);
  return { status, results: results.toSorted((a, b) => a.index - b.index) };
}

test('each call has its own revision, error and metrics', async () => {
  const malformed = { ...put('x'), request: Buffer.of(0xff) };
  const { status, results } = await send([
    put('a'),
    put(''),
    put('b'),
    malformed,
    { method: '/etcdserverpb.KV/Compact' },
  ]);
  expect([status.code, ...results.map(({ code }) => code)]).toEqual([0, 0, 3, 0, 13, 12]);
  expect(results[1].error).toBe('etcdserver: key is not provided');
  expect([0, 2].map((i) => Number(wire.PutResponse.decode(results[i].response).header.revision))).toEqual([2, 3]);
  const metrics = await (await fetch(`http://127.0.0.1:${fixture.port}/metrics`)).text();
  expect(metrics).toMatch(/^grpc_server_handled_total\{grpc_code="OK",grpc_method="Put".* 2$/m);
  expect(metrics).toMatch(/^grpc_server_handled_total\{grpc_code="InvalidArgument",grpc_method="Put".* 1$/m);
});

test('each call has its own permission check', async () => {
  const change = (action, fields) => fixture.member.apply(authChange(action, fields), internalCaller);
  const secret = await logins.passwords.hash('pw', { address: '', user: '' });
  for (const user of ['root', 'ann']) change('addUser', { user, secret });
  change('grantRole', { user: 'root', role: 'root' });
  change('addRole', { role: 'r' });
  change('grantRole', { user: 'ann', role: 'r' });
  change('grantPermission', { role: 'r', key: bytes('a'), rangeEnd: bytes('b'), access: 'readWrite' });
  change('enable', { secret: bytes('key') });
  const { AuthenticateRequest, AuthenticateResponse } = wire;
  const login = { name: 'ann', password: 'pw' };
  const { token } = await fixture
    .client()
    .call('/etcdserverpb.Auth/Authenticate', AuthenticateRequest, AuthenticateResponse, login);
  const errors = async (headers) =>
    (await send([put('a'), put('b'), range({ key: bytes('a') }), range({ key: bytes('b') })], headers)).results.map(
      ({ error }) => error,
    );
  const denied = 'etcdserver: permission denied';
  expect(await errors({ token })).toEqual(['', denied, '', denied]);
  expect(await errors({})).toEqual(Array(4).fill('etcdserver: user name is empty'));
  expect(await errors({ token: 'wrong' })).toEqual(Array(4).fill('etcdserver: invalid auth token'));
});

test('large responses arrive whole, also more of them than may be built at once', async () => {
  for (let i = 0; i < 2_000; i++) fixture.member.apply(putCommand(`k${i}`, 'v'.repeat(500)), internalCaller);
  const all = range({ key: bytes('k'), rangeEnd: bytes('l') });
  const { status, results } = await send([...Array(20).fill(all), put('a'), range({ key: bytes('k7') })]);
  expect(status.code).toBe(0);
  const counts = results.toSpliced(20, 1).map(({ response }) => wire.RangeResponse.decode(response).kvs.length);
  expect(counts).toEqual([...Array(20).fill(2_000), 1]);
});

test('an empty batch ends, and one that is too large runs no call', async () => {
  expect(await send([])).toMatchObject({ status: { code: 0 }, results: [] });
  for (const calls of [Array(129).fill(put('a')), [put('a'), put('x'.repeat(140_000))]]) {
    expect((await send(calls)).status).toEqual({
      code: 3,
      text: expect.stringContaining('128 calls and 128 KiB; split it'),
    });
  }
  const { results } = await send([range({ key: bytes('a') })]);
  expect(wire.RangeResponse.decode(results[0].response).kvs).toEqual([]);
});

test('a stream takes one batch after another, and ends when the client closes its side', async () => {
  const stream = fixture.client().bidi('/leasehold.v1.Batch/Call');
  const revisions = [];
  for (const key of ['a', 'b', 'c']) {
    stream.write(wire.BatchRequest.encode({ calls: [put(key)] }));
    const [{ index, response }] = wire.BatchResponse.decode(await stream.next()).results;
    revisions.push([index, Number(wire.PutResponse.decode(response).header.revision)]);
  }
  stream.end();
  expect(revisions).toEqual([2, 3, 4].map((revision) => [0, revision]));
  expect((await stream.status).code).toBe(0);
});

test('a batch that does not wait for the results of the last one fails the stream', async () => {
  vi.spyOn(fixture.member, 'barrier').mockReturnValue(new Promise(() => {}));
  const stream = fixture.client().bidi('/leasehold.v1.Batch/Call');
  for (const key of ['a', 'b']) stream.write(wire.BatchRequest.encode({ calls: [range({ key: bytes(key) })] }));
  expect(await stream.status).toEqual({ code: 3, text: expect.stringContaining('wait, or use another stream') });
});
