/**
 * D6 with real processes: one member of three applies a put as no other does. It is found, serves nobody, takes its state from another
 * and serves again, through a restart too; keys and leases of the cluster rest until an operator ends the alarm.
 * @module-tag slow
 */
import { rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { afterEach, expect, test } from 'vitest';
import { ProcessCluster } from '../../cluster/cluster.ts';
import type { MemberProcess } from '../../cluster/member-process.ts';
import { wire } from '../../src/wire/messages.ts';
import { tool } from '../cli/run-tool.ts';
import { bytes } from '../services/wire-client.ts';
import { tempDir } from '../support/temp.ts';
import { Caller, insist, type Line, lineTo, settledDigests } from './wire.ts';

const corrupt = { code: 15, text: 'etcdserver: corrupt cluster' };
let cluster: ProcessCluster | undefined;
let home = '';
const lines: Line[] = [];
afterEach(async () => {
  for (const line of lines.splice(0)) line.close();
  await cluster?.stop();
  cluster = undefined;
  home = '';
});

function callerOf({ endpoint }: MemberProcess): Caller {
  const line = lineTo(endpoint);
  lines.push(line);
  return new Caller(line.client);
}

/** The value of `k` in this member's own state. */
async function ownValue(caller: Caller): Promise<string> {
  const request = { key: bytes('k'), serializable: true };
  const { kvs } = await caller.client.call('/etcdserverpb.KV/Range', wire.RangeRequest, wire.RangeResponse, request);
  return Buffer.from(kvs[0]?.value ?? []).toString();
}

test.each(['follower', 'leader'])(
  'D6: a %s that differs is found, and comes back with the state of another',
  { timeout: 240_000 },
  async (role) => {
    home = tempDir('leasehold-differs-');
    const oddity = join(home, 'put');
    cluster = await ProcessCluster.start({ proxied: false, strange: { STRANGE_PUT: oddity } });
    await cluster.ready(60_000);
    const leader = await cluster.leader();
    const others = cluster.members.filter((member) => member !== leader);
    const [strange, whole] = (role === 'leader' ? [leader, others[0]] : others) as [MemberProcess, MemberProcess];
    const [there, here] = [callerOf(strange), callerOf(whole)];
    const watch = there.client.watch();
    watch.send({ createRequest: { key: bytes('other') } });
    await watch.next();

    writeFileSync(`${oddity}.${strange.name}`, '');
    await insist(() => here.put('k', 'right'));
    await insist(async () => expect(await ownValue(there)).toBe('strange'));
    rmSync(`${oddity}.${strange.name}`);

    expect(await watch.raw.status).toEqual(corrupt);
    // The log is written behind the member's back.
    await insist(async () => expect(strange.logTail(50)).toContain('the state of this member differs'));
    // A follower is killed in the middle of it, and started on a machine that is not strange.
    if (role === 'follower') {
      await strange.stop('SIGKILL');
      strange.start();
    }
    const endpoints = `--endpoints=${whole.endpoint}`;
    await insist(async () =>
      expect((await tool(['alarm', 'list', endpoints])).out).toMatch(/^memberID:\d+ alarm:CORRUPT/),
    );
    expect(await here.put('k', 'later').catch((error: unknown) => error)).toEqual(corrupt);
    expect(await here.count('k')).toBe(1);

    await insist(async () => expect(await ownValue(there)).toBe('right'), 60_000);
    expect((await tool(['alarm', 'disarm', endpoints])).code).toBe(0);
    await insist(() => there.put('k', 'later'));
    expect((await settledDigests(cluster)).size).toBe(1);
    await pause(100);
    expect(await here.alarms()).toEqual([]);
  },
);
