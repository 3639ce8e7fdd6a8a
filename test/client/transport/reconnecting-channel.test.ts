/** A channel whose credentials have been replaced, as by the rotation of a cluster file. */
import { expect, onTestFinished, test, vi } from 'vitest';
import { CallFailure, grpcCodes } from '../../../src/client/errors.ts';
import { ReconnectingChannel } from '../../../src/client/transport/reconnecting-channel.ts';

test.each([
  [true, 'new'],
  [false, 'old'],
])('if the member accepts new credentials (%s), calls then use the %s ones', async (isAccepted, expected) => {
  let credentials = 'old';
  const dial = () => {
    const used = credentials;
    return { used, unary: async () => used, checkHealth: async () => isAccepted, whenIdle: () => {}, close: () => {} };
  };
  const channel = new ReconnectingChannel('member:2379', { dial, isOutdated: ({ used }) => used !== credentials });
  credentials = 'new';
  expect(await channel.unary()).toBe('old');
  await new Promise((resolve) => setImmediate(resolve));
  expect(await channel.unary()).toBe(expected);
});

test('a connection with old credentials is closed instead of tried, and the error is that of the new one', async () => {
  const connections = [];
  let credentials = 'old';
  const dial = () => {
    const connection = { credentials, isClosed: false, whenIdle: (callback) => callback() };
    const fail = () => Promise.reject(new Error(`no connection with the ${connection.credentials} credentials`));
    connections.push(
      Object.assign(connection, { connect: fail, checkHealth: fail, close: () => (connection.isClosed = true) }),
    );
    return connection;
  };
  const isOutdated = (connection) => connection.credentials !== credentials;
  const channel = new ReconnectingChannel('member:2379', { dial, isOutdated, close: () => {} });
  credentials = 'new';
  await expect(channel.ready(1_000)).rejects.toThrow('with the new credentials');
  expect(connections.filter(({ isClosed }) => !isClosed)).toMatchObject([{ credentials: 'new' }]);
});

test.each([true, false])('an open stream is told to move only if the new credentials work (%s)', async (isAccepted) => {
  vi.useFakeTimers();
  onTestFinished(() => vi.useRealTimers());
  let credentials = 'old';
  const checkHealth = () => (isAccepted ? Promise.resolve(true) : Promise.reject(new Error('bad certificate')));
  const dial = () => ({ credentials, checkHealth, connect: checkHealth, stream() {}, whenIdle() {}, close() {} });
  const channel = new ReconnectingChannel('member:2379', { dial, isOutdated: (c) => c.credentials !== credentials });
  const outdated = vi.fn();
  channel.stream('/watch', {}, { outdated });
  await vi.advanceTimersByTimeAsync(5_000);
  expect(outdated).not.toHaveBeenCalled();
  credentials = 'new';
  // After a failure, the channel takes the new credentials untried.
  await Promise.all([channel.ready(1_000).catch(() => {}), vi.advanceTimersByTimeAsync(5_000)]);
  expect(outdated.mock.calls.length > 0).toBe(isAccepted);
});

test.each([
  ['was refused', ['refused'], 'new'],
  ['has served again since a refusal', ['refused', 'served'], 'old'],
])('on a connection that %s, the next stream uses the right credentials', async (_, calls, expected) => {
  vi.useFakeTimers();
  onTestFinished(() => vi.useRealTimers());
  let credentials = 'old';
  const unary = async (path) => {
    if (path === 'refused') throw new CallFailure(grpcCodes.permissionDenied, 'permission denied', true);
  };
  const dial = () => {
    const used = credentials;
    return { used, unary, stream: () => used, checkHealth: () => new Promise(() => {}), whenIdle() {} };
  };
  const channel = new ReconnectingChannel('member:2379', { dial, isOutdated: ({ used }) => used !== credentials });
  for (const path of calls) await channel.unary(path).catch(() => {});
  credentials = 'new';
  await vi.advanceTimersByTimeAsync(60_000);
  expect(channel.stream('/watch', {}, {})).toBe(expected);
});
