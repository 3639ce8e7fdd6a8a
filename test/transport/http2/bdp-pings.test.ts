/** Tests when the server acknowledges the PING with which grpc-go estimates the bandwidth-delay product. */
import { expect, test } from 'vitest';
import { Http2Client, headers, ping } from './client.ts';

const bdp = String.fromCharCode(2, 4, 16, 16, 9, 14, 7, 7);

function connect() {
  const client = Http2Client.connect();
  client.send(headers(1));
  const respond = (kibibytes: number): void => {
    client.calls[0].stream.sendMessage(Buffer.alloc(kibibytes * 1024));
    client.receive();
  };
  const acks = () =>
    client.received.filter(({ type, flags }) => type === 6 && flags === 1).map(({ payload }) => String(payload));
  return { client, respond, acks };
}

test('a BDP ping causes no write, and is acknowledged once after 16 KiB of output', () => {
  const { client, respond, acks } = connect();
  const { sendRequests } = client;
  client.send(ping(bdp));
  expect(client.sendRequests).toBe(sendRequests);
  respond(15);
  expect(acks()).toEqual([]);
  respond(1);
  expect(acks()).toEqual([bdp]);
  respond(20);
  expect(acks()).toEqual([bdp]);
});

test('after a large response no BDP ping is deferred any more', () => {
  const { client, respond, acks } = connect();
  respond(20);
  client.send(ping(bdp));
  expect(acks()).toEqual([bdp]);
  client.send(ping(bdp));
  expect(acks()).toEqual([bdp, bdp]);
});

test('other pings are acknowledged at once, and in order with a deferred one', () => {
  const { client, respond, acks } = connect();
  client.send(ping('11111111'), ping(bdp), ping('22222222'));
  expect(acks()).toEqual(['11111111', bdp, '22222222']);
  respond(20);
  expect(acks()).toHaveLength(3);
});

test('a second BDP ping releases the first, and both are acknowledged', () => {
  const { client, acks } = connect();
  client.send(ping(bdp), ping(bdp));
  expect(acks()).toEqual([bdp, bdp]);
});

test('a deferred ping does not delay a graceful shutdown', () => {
  const client = Http2Client.connect();
  client.send(ping(bdp));
  client.connection.shutdown();
  client.receive();
  client.send(ping(String(client.received.at(-1).payload), 1));
  expect(client.goAwayCode).toBe(0);
});
