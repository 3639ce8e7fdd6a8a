/**
 * D6 with real processes: one of three members applies a put differently. It is detected, stops serving, and recovers
 * from a snapshot, even across a restart. Writes and lease expiry are suspended until an operator disarms the alarm.
 * @module-tag slow
 */
import { rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { afterEach, expect, test } from 'vitest';
import { ProcessCluster } from '../../../cluster/launcher/cluster.ts';
import type { MemberProcess } from '../../../cluster/launcher/member-process.ts';
import { retry } from '../../../cluster/launcher/poll.ts';
import { wire } from '../../../src/server/api/wire/messages.ts';
import { bytes } from '../../server/api/wire-client.ts';
import { tempDir } from '../../support/temp.ts';
import { runLeasectl } from '../../tools/cli/run-leasectl.ts';
import { type GrpcConnection, openConnection, settledDigests, TestClient } from '../support/helpers.ts';

const corrupt = { code: 15, text: 'etcdserver: corrupt cluster' };
let cluster: ProcessCluster | undefined;
let home = '';
const connections: GrpcConnection[] = [];
afterEach(async () => {
  for (const connection of connections.splice(0)) connection.close();
  await cluster?.stop();
  cluster = undefined;
  home = '';
});

function connectTo({ endpoint }: MemberProcess): TestClient {
  const connection = openConnection(endpoint);
  connections.push(connection);
  return new TestClient(connection.client);
}

/** The value of `k` in this member's own state. */
async function localValue(client: TestClient): Promise<string> {
  const request = { key: bytes('k'), serializable: true };
  const { kvs } = await client.client.call('/etcdserverpb.KV/Range', wire.RangeRequest, wire.RangeResponse, request);
  return Buffer.from(kvs[0]?.value ?? []).toString();
}

test.each(['follower', 'leader'])(
  'D6: a diverged %s is detected and recovers from a snapshot',
  { timeout: 240_000 },
  async (role) => {
    home = tempDir('leasehold-differs-');
    const trigger = join(home, 'put');
    cluster = await ProcessCluster.start({ proxied: false, faultEnv: { FAULT_CORRUPT_PUT: trigger } });
    await cluster.ready(60_000);
    const leader = await cluster.leader();
    const others = cluster.members.filter((member) => member !== leader);
    const [faulty, healthy] = (role === 'leader' ? [leader, others[0]] : others) as [MemberProcess, MemberProcess];
    const [faultyClient, healthyClient] = [connectTo(faulty), connectTo(healthy)];
    const watch = faultyClient.client.watch();
    watch.send({ createRequest: { key: bytes('other') } });
    await watch.next();

    writeFileSync(`${trigger}.${faulty.name}`, '');
    await retry(() => healthyClient.put('k', 'right'));
    await retry(async () => expect(await localValue(faultyClient)).toBe('corrupt'));
    rmSync(`${trigger}.${faulty.name}`);

    expect(await watch.raw.status).toEqual(corrupt);
    // Log lines are written asynchronously.
    await retry(async () => expect(faulty.logTail(50)).toContain('the state of this member differs'));
    // Kill the follower during its recovery, and restart it without the fault.
    if (role === 'follower') {
      await faulty.stop('SIGKILL');
      faulty.start();
    }
    const endpoints = `--endpoints=${healthy.endpoint}`;
    await retry(async () =>
      expect((await runLeasectl(['alarm', 'list', endpoints])).out).toMatch(/^memberID:\d+ alarm:CORRUPT/),
    );
    expect(await healthyClient.put('k', 'later').catch((error: unknown) => error)).toEqual(corrupt);
    expect(await healthyClient.count('k')).toBe(1);

    await retry(async () => expect(await localValue(faultyClient)).toBe('right'), 60_000);
    expect((await runLeasectl(['alarm', 'disarm', endpoints])).code).toBe(0);
    await retry(() => faultyClient.put('k', 'later'));
    expect((await settledDigests(cluster)).size).toBe(1);
    await pause(100);
    expect(await healthyClient.alarms()).toEqual([]);
  },
);
