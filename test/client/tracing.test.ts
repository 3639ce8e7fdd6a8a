/** The tracing channels, and the context in which callbacks and requests run. */
import { AsyncLocalStorage } from 'node:async_hooks';
import { tracingChannel } from 'node:diagnostics_channel';
import { setTimeout as pause } from 'node:timers/promises';
import { Client as GrpcClient } from '@grpc/grpc-js';
import { expect, onTestFinished, test, vi } from 'vitest';
import { Client } from '../../src/client/client.ts';
import { sleep } from '../../src/client/clock.ts';
import { simulated } from './simulated.ts';
import { startTarget } from './target.ts';

/** The names of the enclosing spans. */
const spans = new AsyncLocalStorage<string>();

/** Returns the messages of the traces that have ended. */
function follow(name: string) {
  const ended = [];
  const channel = tracingChannel(`leasehold:${name}`);
  const asyncEnd = (message) => void ended.push({ ...message });
  channel.start.bindStore(spans, () => `${spans.getStore()} > ${name}`);
  channel.subscribe({ asyncEnd });
  onTestFinished(() => {
    channel.start.unbindStore(spans);
    channel.unsubscribe({ asyncEnd });
  });
  return ended;
}

test("each lock's callback is a child of its own caller, also after a wait", () =>
  simulated(async ({ client }) => {
    follow('lock');
    const call = (caller) =>
      spans.run(caller, () => client.lock('a', () => client.readLock('b', () => spans.getStore())));
    expect(await Promise.all(['x', 'y', 'z'].map(call))).toEqual(['x', 'y', 'z'].map((x) => `${x} > lock > lock`));
  }));

test("without subscribers, a callback has its caller's context", () =>
  simulated(async ({ client }) => {
    const call = (caller) => spans.run(caller, () => client.lock('a', () => spans.getStore()));
    expect(await Promise.all(['x', 'y', 'z'].map(call))).toEqual(['x', 'y', 'z']);
  }));

test('a trace of a lock has its names, tokens and outcome', () =>
  simulated(async ({ client }) => {
    const ended = follow('lock');
    const error = new Error('failed');
    const { tokens } = await client.lock(['b', 'a']);
    await client.tryReadLock(Buffer.from('a'));
    await client.lock('a', { timeout: '1s' }).catch(() => {});
    await client.semaphore('c', { limit: 2 }, () => Promise.reject(error)).catch(() => {});
    expect(ended).toMatchObject([
      { names: ['b', 'a'], kind: 'lock', tokens: [tokens.b, tokens.a] },
      { names: ['a'], kind: 'read lock', tokens: undefined, result: undefined },
      { names: ['a'], tokens: undefined, error: { code: 'timeout' } },
      { names: ['c'], kind: 'semaphore', tokens: [expect.any(BigInt)], error },
    ]);
  }));

test('lead runs each term as a trace, campaigns again after a loss, and ends with its signal', () =>
  simulated(async ({ cluster, client, other }) => {
    const ended = follow('election');
    const stop = new AbortController();
    const terms = [];
    const onTerm = async ({ key, token, signal }) => {
      terms.push({ token, span: spans.getStore() });
      if (terms.length === 1) await other.delete(key);
      else stop.abort();
      await sleep(cluster.clock, 60_000, signal);
    };
    await spans.run('x', () => client.election('e').lead('a', { signal: stop.signal }, onTerm));
    expect(terms.map(({ span }) => span)).toEqual(['x > election', 'x > election']);
    expect(ended).toMatchObject([
      { name: 'e', token: terms[0].token, loss: { code: 'not_held' } },
      { name: 'e', token: terms[1].token, loss: undefined },
    ]);
    expect(await other.election('e').leader()).toBeUndefined();
  }));

test("lead resigns and rejects with its callback's error, and shows the right call for wrong arguments", () =>
  simulated(async ({ client }) => {
    const election = client.election('e');
    await expect(election.lead('a', {}, () => Promise.reject(new Error('failed')))).rejects.toThrow('failed');
    expect(await election.leader()).toBeUndefined();
    await expect(election.lead('a', () => {})).rejects.toThrow('await election.lead(value, { signal }, callback)');
  }));

test('lead campaigns again, and ends without an error, if its callback stops by throwing the abort', () =>
  simulated(async ({ cluster, client, other }) => {
    const stop = new AbortController();
    let terms = 0;
    await client.election('e').lead('a', { signal: stop.signal }, async ({ key, signal }) => {
      if (++terms === 1) await other.delete(key);
      else stop.abort();
      await sleep(cluster.clock, 60_000, signal);
      signal.throwIfAborted();
    });
    expect(terms).toBe(2);
  }));

test('each iteration of a campaign is a trace', () =>
  simulated(async ({ client, other }) => {
    const ended = follow('election');
    const counts = [];
    for await (const term of client.election('e').campaign('a')) {
      if (counts.push(ended.length) === 2) break;
      await other.delete(term.key);
      await new Promise((resolve) => term.signal.addEventListener('abort', resolve));
    }
    expect(counts).toEqual([0, 1]);
    expect(ended.map(({ loss }) => loss?.code)).toEqual(['not_held', undefined]);
  }));

test("a job's callback is a trace, and a skipped call is none", () =>
  simulated(async ({ client }) => {
    const ended = follow('job');
    const call = () => spans.run('x', () => client.once('report', { occurrence: 'monday' }, () => spans.getStore()));
    expect([(await call()).value, (await call()).ran]).toEqual(['x > job', false]);
    expect(ended).toEqual([
      { name: 'report', occurrence: 'monday', attempt: 1, token: expect.any(BigInt), result: 'x > job' },
    ]);
  }));

test("a partition's callback is a trace under its lock", () =>
  simulated(async ({ cluster, client }) => {
    follow('lock');
    const ended = follow('partition');
    const started = Promise.withResolvers();
    const work = ({ signal }) => {
      started.resolve(spans.getStore());
      return sleep(cluster.clock, 60_000, signal);
    };
    const tenants = await spans.run('x', () => client.partitions('tenants', { count: 1 }, work));
    expect(await started.promise).toBe('x > lock > partition');
    await tenants.close();
    expect(ended).toMatchObject([{ name: 'tenants', partition: 0, token: expect.any(BigInt) }]);
  }));

test("a request of one caller is in that caller's context, and a shared one in none", { tags: ['slow'] }, async () => {
  const target = await startTarget();
  onTestFinished(() => target.stop());
  // Instrumentations of gRPC wrap the same methods.
  const requests: { method: string; caller: string | undefined; body: string }[] = [];
  for (const name of ['makeUnaryRequest', 'makeBidiStreamRequest'] as const) {
    const original = GrpcClient.prototype[name];
    const spy = vi.spyOn(GrpcClient.prototype, name).mockImplementation(function (...args) {
      const body = name === 'makeUnaryRequest' ? Buffer.from(args[3]).toString('latin1') : '';
      requests.push({ method: args[0].replace(/.*\./, ''), caller: spans.getStore(), body });
      return original.apply(this, args);
    });
    onTestFinished(() => spy.mockRestore());
  }
  await using client = new Client({ endpoints: target.endpoints, discover: true });
  const callers = ['caller-1', 'caller-2', 'caller-3'];
  const asEach = (call) => Promise.all(callers.map((caller) => spans.run(caller, call, caller)));
  // The first calls are collected together, but sent separately.
  await asEach((caller) => client.delete(caller));
  expect(requests.filter(({ method }) => method === 'KV/DeleteRange').map(({ caller }) => caller)).toEqual(callers);
  // The last waiter is checked after 5 s.
  await asEach((caller) => client.lock('shared', { label: caller, ttl: '2s' }, () => pause(3_000)));
  await asEach((caller) => client.put(caller, ''));
  const outside = requests.filter(({ caller }) => caller === undefined).map(({ method }) => method);
  expect(outside).toEqual(expect.arrayContaining(['Batch/Call', 'Cluster/MemberList', 'Watch/Watch']));
  const inside = requests.filter(({ caller }) => caller !== undefined);
  expect(inside.filter(({ method }) => !/^KV\//.test(method))).toEqual([]);
  const isOthers = ({ caller, body }) => body.includes('caller-') && !body.includes(caller);
  expect(inside.filter(isOthers)).toEqual([]);
});
