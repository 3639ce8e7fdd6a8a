/** Joining a running cluster. */
import { once } from 'node:events';
import { type AddressInfo, createServer } from 'node:net';
import { expect, onTestFinished, test } from 'vitest';
import { joinCluster } from '../../../src/server/bootstrap/join.ts';
import { readConfig } from '../../../src/server/config/config.ts';
import type { Logger } from '../../../src/server/log/logger.ts';

test('a shutdown request between two attempts ends the join with its abort reason, which means a clean exit', async () => {
  const peer = createServer((socket) => socket.destroy());
  await once(peer.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => void peer.close());
  const list = `n1=http://127.0.0.1:2380,n2=http://127.0.0.1:${(peer.address() as AddressInfo).port}`;
  const read = readConfig(['--name=n1', `--initial-cluster=${list}`, '--initial-cluster-state=existing'], {});
  if (read.type !== 'run') throw new Error(JSON.stringify(read));
  const stop = new AbortController();
  // The failed attempt is logged just before the pause.
  const log = { info: () => setImmediate(() => stop.abort()) } as unknown as Logger;
  const error = await joinCluster(read.config, undefined, log, stop.signal).catch((thrown: unknown) => thrown);
  expect(stop.signal.aborted).toBe(true);
  expect(error).toBe(stop.signal.reason);
});
