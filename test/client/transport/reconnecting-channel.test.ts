/** A channel whose credentials have been replaced, as by the rotation of a cluster file. */
import { expect, test } from 'vitest';
import { ReconnectingChannel } from '../../../src/client/transport/reconnecting-channel.ts';

test('a connection with old credentials is closed instead of tried, and the error is that of the new one', async () => {
  const connections = [];
  let credentials = 'old';
  const dial = () => {
    const connection = { credentials, isClosed: false, whenIdle: (callback) => callback() };
    const fail = () => Promise.reject(new Error(`no connection with the ${connection.credentials} credentials`));
    connections.push(
      Object.assign(connection, { connect: fail, probe: fail, close: () => (connection.isClosed = true) }),
    );
    return connection;
  };
  const isOutdated = (connection) => connection.credentials !== credentials;
  const channel = new ReconnectingChannel('member:2379', { dial, isOutdated, close: () => {} });
  credentials = 'new';
  await expect(channel.ready(1_000)).rejects.toThrow('with the new credentials');
  expect(connections.filter(({ isClosed }) => !isClosed)).toMatchObject([{ credentials: 'new' }]);
});
