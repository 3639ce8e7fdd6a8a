/** Reading unacknowledged byte counts from the kernel's TCP table. */
import { createServer, type Socket } from 'node:net';
import { expect, test } from 'vitest';
import { TcpAcks } from '../../../src/server/process/tcp-acks.ts';

const table = `  sl  local_address rem_address   st tx_queue rx_queue tr tm->when retrnsmt   uid  timeout inode
   0: 0100007F:094B 00000000:0000 0A 00000000:00000000 00:00000000 00000000     0        0 1 1 0 100 0 0 10 0
   1: 0100007F:094B 0100007F:C350 01 00000011:00000000 01:00000014 00000003     0        0 2 1 0 20 4 30 10 -1
  12: 0100007F:C350 0100007F:094B 01 00000000:00000011 00:00000000 00000000     0        0 3 1 0 20 4 30 10 -1
  13: 0200007F:C350 0100007F:094C 01 00000000:00000000 00:00000000 00000000     0        0 4 1 0 20 4 30 10 -1
  14: 0300007F:C350 0100007F:094C 01 00000001:00000000 00:00000000 00000000     0        0 5 1 0 20 4 30 10 -1
`;

test('concurrent queries share one read per second, and each gets the row of its local end', async () => {
  let reads = 0;
  const pauses: (() => void)[] = [];
  const acks = new TcpAcks(
    async function* () {
      reads++;
      yield table;
    },
    () => new Promise<void>((resolve) => void pauses.push(resolve)),
  );
  const query = (local: number, remote: number) => acks.isAcknowledged({ local, remote });
  const results = [query(2379, 50_000), query(50_000, 2379), query(2379, 50_001), query(50_000, 2380)];
  expect(await Promise.all(results)).toEqual([false, true, undefined, undefined]);
  const later = Promise.all(Array.from({ length: 500 }, () => query(50_000, 2379)));
  await expect.poll(() => pauses.length).toBe(1);
  expect(reads).toBe(1);
  pauses[0]?.();
  expect(new Set(await later)).toEqual(new Set([true]));
  expect(reads).toBe(2);
});

test('data sent to a process that does not read is still acknowledged', { tags: ['linux'] }, async () => {
  const server = createServer();
  const accepted = new Promise<Socket>((resolve) => server.once('connection', resolve));
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  const address = server.address();
  const { connect } = await import('node:net');
  const client = connect(typeof address === 'object' ? (address?.port ?? 0) : 0, '127.0.0.1').pause();
  try {
    const { localPort: local = 0, remotePort: remote = 0 } = (await accepted).on('error', () => {});
    (await accepted).write('are you there?');
    await expect.poll(() => new TcpAcks().isAcknowledged({ local, remote })).toBe(true);
    expect(await new TcpAcks().isAcknowledged({ local, remote: 1 })).toBeUndefined();
  } finally {
    client.destroy();
    server.close();
  }
});
