/**
 * Tests a denied job and watch, and a token that a restart invalidates, against leasehold and etcd.
 * @module-tag etcd
 */
import { spawnSync } from 'node:child_process';
import { setTimeout as pause } from 'node:timers/promises';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { Client } from '../../../src/client/client.ts';
import { startLeasehold } from '../../real-clients/targets.ts';
import { startEtcd, type Target } from '../../support/etcd-cluster.ts';

const fastHashFlags = ['--bcrypt-cost=4'];
const targets = {
  leasehold: () => startLeasehold({ members: 1, flags: fastHashFlags }),
  etcd: () => startEtcd(fastHashFlags, 1),
};

describe.each(Object.keys(targets) as (keyof typeof targets)[])('%s with users', (name) => {
  let target: Target;
  let root: Client;
  let user: Client;

  const leasectl = (...args: string[]): void => {
    const command = ['dist/bin/leasectl.js', `--endpoints=${target.endpoints[0]}`, ...args];
    const { status, stderr } = spawnSync(process.execPath, command, { encoding: 'utf8' });
    if (status !== 0) throw new Error(`leasectl ${args.join(' ')}: ${stderr}`);
  };

  beforeAll(async () => {
    target = await targets[name]();
    leasectl('user', 'add', 'root:r');
    leasectl('user', 'grant-role', 'root', 'root');
    leasectl('user', 'add', 'some:s');
    leasectl('role', 'add', 'some');
    leasectl('role', 'grant-permission', '--prefix', 'some', 'readwrite', 'mine/');
    leasectl('user', 'grant-role', 'some', 'some');
    leasectl('auth', 'enable');
    root = new Client({ endpoints: target.endpoints, auth: { user: 'root', password: 'r' }, timeout: '20s' });
    user = new Client({ endpoints: target.endpoints, auth: { user: 'some', password: 's' } });
  });
  afterAll(async () => {
    await user?.close();
    await root?.close();
    await target?.stop();
  });

  test('a job that is not allowed names the prefix to grant, and runs in a permitted namespace', async () => {
    const once = (client) => client.once('report', { every: '1h' }, () => 'done');
    await expect(once(user)).rejects.toMatchObject({
      code: 'permission_denied',
      message: expect.stringContaining('grant the user access to the prefix "once:report'),
    });
    const auth = { user: 'some', password: 's' };
    await using permitted = new Client({ endpoints: target.endpoints, auth, namespace: 'mine/' });
    expect(await once(permitted)).toMatchObject({ ran: true });
  });

  test('a watch that is not allowed throws; others resume when the member has lost their token', async () => {
    const watch = user.watch({ prefix: 'mine/' });
    await watch.started();
    const events = watch[Symbol.asyncIterator]();
    const { revision: first } = await root.put('mine/a', '1');
    await expect(user.watch('others/a')[Symbol.asyncIterator]().next()).rejects.toMatchObject({
      code: 'permission_denied',
    });
    const received = await events.next();
    expect(received.value).toMatchObject({ type: 'put', revision: first });
    // A killed etcd still knows its newest tokens: those of the last 100 ms, which it applies again from its log.
    await pause(400);
    await target.kill(0);
    await target.restart(0);
    const { revision } = await root.put('mine/b', '2');
    expect((await events.next()).value).toMatchObject({ type: 'put', keyText: 'mine/b', revision });
    await events.return();
  });

  test('a watch with a wrong password throws', async () => {
    await using wrong = new Client({ endpoints: target.endpoints, auth: { user: 'some', password: 'x' } });
    await expect(wrong.watch('mine/')[Symbol.asyncIterator]().next()).rejects.toMatchObject({ code: 'auth_failed' });
  });
});
