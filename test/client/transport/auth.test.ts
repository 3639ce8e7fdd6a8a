/**
 * Tests password authentication against a real etcd with short-lived tokens.
 * @module-tag etcd
 */
import { setTimeout as pause } from 'node:timers/promises';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { Client } from '../../../src/client/client.ts';
import { systemClock } from '../../../src/client/clock.ts';
import { CallFailure, LeaseError } from '../../../src/client/errors.ts';
import { Balancer } from '../../../src/client/transport/balancer.ts';
import { Calls } from '../../../src/client/transport/calls.ts';
import type { Channel, Connect, Metadata } from '../../../src/client/transport/channel.ts';
import { grpcConnect } from '../../../src/client/transport/grpc-channel.ts';
import { Streams } from '../../../src/client/transport/streams.ts';
import { Tokens } from '../../../src/client/transport/tokens.ts';
import { decode, encode } from '../../../src/client/wire/codec.ts';
import { until } from '../../server/api/wire-client.ts';
import { RealEtcd } from '../../support/real-etcd.ts';

const auth = { user: 'root', password: 'secret' };

/** A one-second token has expired after this time. Polling for that would extend it. */
const tokenMsMax = 2_600;

/** Encodes strings as protobuf fields 1, 2 and so on, which is enough for etcd's user and role requests. */
function encodeStringFields(...fields: readonly string[]): Uint8Array {
  return Buffer.concat(
    fields.map((text, index) => Buffer.concat([Buffer.from([((index + 1) << 3) | 2, text.length]), Buffer.from(text)])),
  );
}

async function callAuthRpc(etcd: RealEtcd, path: string, request: Uint8Array, token?: string): Promise<void> {
  const channel = grpcConnect({ pingMs: 6_000 })(etcd.address);
  const metadata = token === undefined ? {} : { token };
  await channel.unary(`/etcdserverpb.Auth/${path}`, request, { metadata, timeoutMs: 10_000 });
  channel.close();
}

async function enableAuth(etcd: RealEtcd): Promise<void> {
  await callAuthRpc(etcd, 'UserAdd', encodeStringFields(auth.user, auth.password));
  await callAuthRpc(etcd, 'RoleAdd', encodeStringFields('root'));
  await callAuthRpc(etcd, 'UserGrantRole', encodeStringFields('root', 'root'));
  await callAuthRpc(etcd, 'AuthEnable', new Uint8Array());
}

/** Returns a transport that records methods and tokens. */
function recordingTransport(): { connect: Connect; requests: string[]; tokens: Set<string | undefined> } {
  const requests: string[] = [];
  const tokens = new Set<string | undefined>();
  const inner = grpcConnect({ pingMs: 6_000 });
  const connect: Connect = (endpoint) => {
    const channel = inner(endpoint);
    const record = (path: string, metadata: Metadata): void => {
      requests.push(path.replace(/.*\//, ''));
      tokens.add(metadata['token']);
    };
    return {
      endpoint,
      ready: (...args) => channel.ready(...args),
      unary: (path, request, options) => {
        record(path, options.metadata);
        return channel.unary(path, request, options);
      },
      stream: (path, metadata, sink) => {
        record(path, metadata);
        return channel.stream(path, metadata, sink);
      },
      close: () => channel.close(),
    };
  };
  return { connect, requests, tokens };
}

const count = (requests: readonly string[], name: string): number => requests.filter((each) => each === name).length;

describe('with authentication enabled and one-second tokens', () => {
  let etcd: RealEtcd;
  beforeAll(async () => {
    etcd = await RealEtcd.start({ 'auth-token-ttl': '1', 'bcrypt-cost': '4' });
    await enableAuth(etcd);
  }, 60_000);
  afterAll(() => etcd?.stop());

  test('concurrent calls share one token fetch', async () => {
    const { connect, requests } = recordingTransport();
    await using client = new Client({ endpoints: [etcd.address], auth, connect });
    await Promise.all(Array.from({ length: 100 }, () => client.leases()));
    expect(count(requests, 'Authenticate')).toBe(1);
  });

  test('an expired token is replaced once, transparently', async () => {
    const { connect, requests } = recordingTransport();
    const calls = rawCalls(connect, true);
    await calls.put();
    await pause(tokenMsMax);
    // Even non-idempotent writes are retried, because a write rejected for its token was not applied.
    await Promise.all(Array.from({ length: 100 }, () => calls.put()));
    expect(count(requests, 'Authenticate')).toBe(2);
    expect(count(requests, 'Put')).toBeGreaterThan(101);
    calls.close();
  });

  test('a token invalidated by a user change is replaced transparently', async () => {
    const { connect, requests } = recordingTransport();
    const calls = rawCalls(connect, true);
    await calls.put();
    await calls.call('UserChangePassword', encodeStringFields(auth.user, auth.password));
    await Promise.all(Array.from({ length: 20 }, () => calls.put()));
    expect(count(requests, 'Authenticate')).toBeLessThanOrEqual(3);
    calls.close();
  });

  test('a wrong password fails all waiting calls without a retry', async () => {
    const { connect, requests } = recordingTransport();
    const wrong = { user: 'root', password: 'wrong' };
    await using client = new Client({ endpoints: [etcd.address], auth: wrong, connect, timeout: '30s' });
    const results = await Promise.allSettled(Array.from({ length: 20 }, () => client.grant('10s')));
    for (const end of results) {
      expect(end).toMatchObject({
        reason: { code: 'auth_failed', retryable: false, mayHaveApplied: false },
      });
    }
    expect(count(requests, 'Authenticate')).toBe(1);
    expect(count(requests, 'LeaseGrant')).toBe(0);
  });

  test('a call without credentials is rejected and not retried', async () => {
    const { connect, requests } = recordingTransport();
    const calls = rawCalls(connect);
    await expect(calls.put()).rejects.toMatchObject({ code: 'permission_denied', mayHaveApplied: false });
    expect(count(requests, 'Put')).toBe(1);
    calls.close();
  });

  test('a stream rejected for its token is reopened with a new one', async () => {
    const { connect, tokens } = recordingTransport();
    const { balancer, streams, close } = rawCalls(connect, true);
    const watch = async (): Promise<string> => {
      const received: string[] = [];
      const sink = {
        message: (bytes: Uint8Array) => {
          const { canceled, cancelReason } = decode('WatchResponse', bytes);
          received.push(canceled ? cancelReason : 'created');
        },
        end: () => received.push('ended'),
      };
      const stream = await streams.open('watch', sink, { timeoutMs: 10_000 });
      stream.call.write(encode('WatchRequest', { createRequest: { key: Buffer.from('k') } }));
      await until(() => received.length > 0, 'a response arrives');
      stream.call.cancel();
      if (received[0] !== 'created') streams.reportFailure(stream.channel, rejection);
      return received[0] ?? '';
    };
    const rejection = new LeaseError('invalid_auth_token', 'etcdserver: invalid auth token', { retryable: true });
    expect(await watch()).toBe('created');
    await pause(tokenMsMax);
    expect(await watch()).not.toBe('created');
    expect(await watch()).toBe('created');
    expect([...tokens].filter((token) => token !== undefined)).toHaveLength(2);
    // The member was not at fault.
    expect(balancer.channels).toHaveLength(1);
    close();
  });

  /** The layers below a client, for calls that it has no method for. */
  function rawCalls(connect: Connect, withCredentials = false) {
    const balancer = new Balancer([etcd.address], connect, systemClock);
    const tokens = withCredentials ? new Tokens(balancer, auth, systemClock) : undefined;
    const calls = new Calls(balancer, systemClock, tokens, 10_000);
    const put = () => calls.call('put', { key: Buffer.from('k') }, { kind: 'once' });
    /** Sends an authenticated Auth RPC. */
    const call = async (path: string, request: Uint8Array) => {
      const metadata = await calls.metadata({ timeoutMs: 10_000 }, true);
      const channel = await balancer.choose({ timeoutMs: 10_000 });
      await channel.unary(`/etcdserverpb.Auth/${path}`, request, { metadata, timeoutMs: 10_000 });
    };
    return { balancer, streams: new Streams(balancer, calls), put, call, close: () => balancer.close() };
  }
});

describe('with authentication off', () => {
  test('credentials are tried once, and a token is fetched after authentication is enabled', async () => {
    const etcd = await RealEtcd.start({ 'bcrypt-cost': '4' });
    const { connect, requests } = recordingTransport();
    const balancer = new Balancer([etcd.address], connect, systemClock);
    try {
      const calls = new Calls(balancer, systemClock, new Tokens(balancer, auth, systemClock), 10_000);
      const put = () => calls.call('put', { key: Buffer.from('k') }, { kind: 'once' });
      for (let i = 0; i < 5; i++) await put();
      expect(count(requests, 'Authenticate')).toBe(1);
      await enableAuth(etcd);
      await put();
      expect(count(requests, 'Authenticate')).toBe(2);
    } finally {
      balancer.close();
      etcd.stop();
    }
  }, 30_000);
});

describe('tokens', () => {
  /** A fake member that issues `t1`, `t2`, … on demand. */
  function createTokenIssuer() {
    let issued = 0;
    const waiting: (() => void)[] = [];
    const channel = {
      endpoint: 'a',
      ready: async () => {},
      unary: async () => {
        await new Promise<void>((resolve) => waiting.push(resolve));
        return encode('AuthenticateResponse', { token: `t${++issued}` });
      },
      close: () => {},
    } as Partial<Channel> as Channel;
    const balancer = new Balancer(['a'], () => channel, systemClock);
    const issue = async (): Promise<void> => {
      await until(() => waiting.length > 0, 'a token is requested');
      waiting.shift()?.();
    };
    return { tokens: new Tokens(balancer, auth, systemClock), waiting, issue };
  }
  const limit = { timeoutMs: 10_000 };

  test('invalidating an old token keeps a newer one', async () => {
    const { tokens, waiting, issue } = createTokenIssuer();
    const first = tokens.current(limit);
    await issue();
    expect(await first).toBe('t1');
    tokens.invalidate('t1');
    tokens.invalidate('t1');
    const second = Promise.all([tokens.current(limit), tokens.current(limit)]);
    await issue();
    expect(await second).toEqual(['t2', 't2']);
    tokens.invalidate('t1');
    expect(await tokens.current(limit)).toBe('t2');
    expect(waiting).toHaveLength(0);
  });

  test('a static token is not retried', async () => {
    let requests = 0;
    const channel = {
      endpoint: 'a',
      ready: async () => {},
      unary: async () => {
        requests++;
        throw new CallFailure(16, 'etcdserver: invalid auth token', true);
      },
      close: () => {},
    } as Partial<Channel> as Channel;
    const balancer = new Balancer(['a'], () => channel, systemClock);
    const calls = new Calls(balancer, systemClock, new Tokens(balancer, { token: 'a.b.c' }, systemClock), 10_000);
    const rejection = { code: 'invalid_auth_token' };
    await expect(calls.call('memberList', {}, { kind: 'read' })).rejects.toMatchObject(rejection);
    expect(requests).toBe(1);
  });

  test('a timeout or cancellation does not affect other waiters', async () => {
    const { tokens, issue } = createTokenIssuer();
    const abort = new AbortController();
    const short = expect(tokens.current({ timeoutMs: 30 })).rejects.toMatchObject({ code: 'unavailable' });
    const cancelled = expect(tokens.current({ timeoutMs: 10_000, signal: abort.signal })).rejects.toMatchObject({
      code: 'cancelled',
    });
    const long = tokens.current(limit);
    abort.abort();
    await Promise.all([short, cancelled]);
    await issue();
    expect(await long).toBe('t1');
  });
});
