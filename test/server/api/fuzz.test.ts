/**
 * Sends random and corrupted requests to every method. Each must get a decodable response or a known error, none may be
 * reported as a bug, and the member must keep serving. Configured by SEED and COUNT.
 * @module-tag slow
 */
import { expect, test } from 'vitest';
import { Prng } from '../../../src/base/prng.ts';
import { Logins } from '../../../src/server/api/auth/logins.ts';
import type { CallContext } from '../../../src/server/api/call-context.ts';
import { createServices } from '../../../src/server/api/services.ts';
import { methodTypes, wireType } from '../../../src/server/api/wire/codec.ts';
import { LargeResponse } from '../../../src/server/api/wire/encode/large-response.ts';
import { errorTable, errorText } from '../../../src/server/api/wire/errors.ts';
import { wire } from '../../../src/server/api/wire/messages.ts';
import { Metrics } from '../../../src/server/metrics/metrics.ts';
import { callUnary, type Method, type Outgoing } from '../../../src/transport/rpc/service.ts';
import { RpcError } from '../../../src/transport/rpc/status.ts';
import { FakeMember } from './fake-member.ts';
import { randomRequest } from './random-requests.ts';
import { bytes, Fixture } from './wire-client.ts';

const seed = Number(process.env['SEED'] ?? 20_261_122);
const count = Number(process.env['COUNT'] ?? 80_000);

/** A call without a socket; `hangUp` ends it, as a cancellation or the end of its response does. */
class Call implements CallContext {
  readonly #abort = new AbortController();
  readonly peer = 'fuzz';
  readonly metadata = { get: (): string | undefined => undefined };
  readonly timeoutMs = undefined;
  readonly signal = this.#abort.signal;

  hangUp(): void {
    this.#abort.abort();
  }
}

const streamed = ['/etcdserverpb.Watch/Watch', '/etcdserverpb.Lease/LeaseKeepAlive', '/leasehold.v1.Lease/KeepAlive'];

/** These RPCs may wait indefinitely, and all their errors have code Unknown. */
const lockMethods = /^\/v3(lock|election)pb\./;
const isKnownError = (name: string, error: unknown): boolean =>
  error instanceof RpcError &&
  (rows.has(`${error.code} ${error.message.replace(/(?<=lock request|lock is held): .*/s, '')}`) ||
    (lockMethods.test(name) && error.code === 'Unknown' && texts.has(error.message)));
const rows = new Set([...errorTable().values()].map(([code, text]) => `${code} ${text}`));
const texts = new Set<string>([...errorTable().values()].map(([, text]) => text));

function disarm(member: FakeMember): void {
  for (const raised of member.state.alarms.list()) member.apply({ type: 'alarm', action: 'deactivate', ...raised });
}

test(`${count} requests to all methods, in process`, { timeout: 300_000 }, async () => {
  const random = new Prng(seed, 'requests');
  const bugs: unknown[] = [];
  const where = (name: string, request: Uint8Array): string =>
    `seed ${seed}: ${name} ${Buffer.from(request).toString('hex')}`;
  let member = new FakeMember();
  let methods: [string, Method][] = [];
  const tally = new Map<string, number>();
  for (let sent = 0; sent < count; sent++) {
    // A new member now and then, so that the state stays small.
    if (sent % 5_000 === 0) {
      member = new FakeMember();
      const logins = new Logins(member, { tokenTtlMs: 1_000, bcryptCost: 4 });
      methods = Object.entries(
        createServices(member, { metrics: new Metrics(), onBug: (error) => bugs.push(error), logins }),
      );
    }
    // An active alarm would reject most requests.
    if (sent % 100 === 0) disarm(member);
    const [name, method] = random.pick(methods);
    const types = methodTypes(name);
    const request = randomRequest(types.request, random);
    const call = new Call();
    let ended: unknown;
    if (method.kind === 'unary') {
      if (lockMethods.test(name)) setImmediate(() => call.hangUp());
      const response = await callUnary(method.call, request, call).catch((error: unknown) => error);
      call.hangUp();
      if (response instanceof Uint8Array || response instanceof LargeResponse) {
        wireType(types.response).decode(response instanceof Uint8Array ? response : response.toBytes());
        ended = 'OK';
      } else ended = response;
    } else {
      const written: Uint8Array[] = [];
      const outgoing: Outgoing = {
        write: (message) => written.push(message) > 0,
        whenWritable: async () => {},
        end: () => {
          ended ??= 'OK';
        },
        fail: (error) => {
          ended ??= error;
        },
      };
      if (method.kind === 'serverStream') method.call(request, outgoing, call);
      else {
        // A batch must wait for the results of the last one.
        const moreCount = name.includes('.Batch/') ? 0 : random.below(4);
        const more = Array.from({ length: moreCount }, () => randomRequest(types.request, random));
        const incoming = {
          listen: (sink: { message(raw: Uint8Array): void; end(): void }) => {
            for (const raw of [request, ...more]) if (ended === undefined) sink.message(raw);
            sink.end();
          },
          pause: () => {},
          resume: () => {},
        };
        method.call(incoming, outgoing, call);
      }
      await new Promise((resolve) => queueMicrotask(() => resolve(undefined)));
      call.hangUp();
      ended ??= 'OK';
      for (const message of written) wireType(types.response).decode(message);
    }
    if (ended !== 'OK' && !isKnownError(name, ended)) expect.fail(`${where(name, request)} → ${String(ended)}`);
    if (bugs.length > 0) expect.fail(`${where(name, request)} → bug ${String(bugs[0])}`);
    const outcome = ended instanceof RpcError ? ended.code : 'OK';
    tally.set(outcome, (tally.get(outcome) ?? 0) + 1);
  }
  expect(member.hub.count).toBe(0);
  // The fuzzer must reach both successful and failing paths.
  for (const outcome of ['OK', 'InvalidArgument', 'Internal', 'NotFound', 'OutOfRange', 'Unimplemented']) {
    expect(tally.get(outcome) ?? 0, outcome).toBeGreaterThan(count / 1_000);
  }
});

test('4,000 requests over gRPC all complete, and the member keeps serving', { timeout: 120_000 }, async () => {
  const random = new Prng(seed, 'wire');
  const member = new FakeMember();
  const fixture = await Fixture.start({ member, logins: new Logins(member, { tokenTtlMs: 1_000, bcryptCost: 4 }) });
  try {
    const client = fixture.client();
    const names = Object.entries(createServices(new FakeMember(), { metrics: new Metrics(), onBug: () => {} }))
      .filter(([, method]) => method.kind === 'unary')
      .map(([name]) => name);
    for (let round = 0; round < 80; round++) {
      await Promise.all(
        Array.from({ length: 50 }, async () => {
          const name = random.pick(names);
          const waits = lockMethods.test(name);
          const response = await client.raw(
            name,
            randomRequest(methodTypes(name).request, random),
            {},
            waits ? 50 : 10_000,
          );
          // As in etcd, an unknown action has code Unknown.
          const isUnknownAction = 'code' in response && response.text === errorText('unknownAction');
          if ('code' in response && !waits && !isUnknownAction) {
            expect(response.code, `seed ${seed}: ${name}: ${response.text}`).not.toBe(2);
          }
        }),
      );
    }
    for (let streams = 0; streams < 60; streams++) {
      const path = random.pick(streamed);
      const stream = client.bidi(path);
      for (let sent = 0; sent < 5; sent++) stream.write(randomRequest(methodTypes(path).request, random));
      if (random.chance(0.5)) stream.end();
      else stream.cancel();
      if (path.endsWith('Watch')) stream.cancel();
      await stream.status;
    }
    disarm(fixture.member);
    const response = await client.call('/etcdserverpb.KV/Put', wire.PutRequest, wire.PutResponse, {
      key: bytes('after'),
    });
    expect(response.header).not.toBeNull();
    expect(fixture.bugs, `seed ${seed}`).toEqual([]);
  } finally {
    await fixture.stop();
  }
});
