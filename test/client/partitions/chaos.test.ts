/**
 * An application with partitions under `leasehold-cluster --chaos`.
 * @module-tag extended
 * @module-tag linux
 */
import { expect, test } from 'vitest';
import { createApp, prelude, startChaos } from '../../cluster/tools/application/chaos-run.ts';

/** Each owner writes its token to its partition's key, again and again. */
const app = `${prelude}
  import { writeFileSync } from 'node:fs';
  const tenants = await client.partitions('tenants', { count: 8, ttl: '3s' }, async (owner) => {
    while (!owner.signal.aborted) {
      const put = (t) => t.put('fence/' + owner.partition, String(owner.token));
      await client.txn().if(owner.guard).then(put).commit({ signal: owner.signal }).catch(() => {});
      await sleep(300);
    }
  });
  process.once('SIGTERM', async () => {
    writeFileSync(process.env.LEASEHOLD_CHAOS_DIR + '/stopped', '');
    await tenants.close();
    await client.close();
  });`;

/** No token follows a greater one, and every partition gets a new write within the TTL and 20 s. */
const check = `${prelude}
  import { existsSync } from 'node:fs';
  const { revision } = await client.put('checked', '');
  const isStopped = existsSync(process.env.LEASEHOLD_CHAOS_DIR + '/stopped');
  const [tokens, fresh] = [new Map(), new Set()];
  setTimeout(() => { throw new Error('only these are written: ' + [...fresh]); }, 23_000).unref();
  for await (const { keyText, kv } of client.watch({ from: 'checked', to: 'fence0' }, { from: 1n, only: 'put' })) {
    if (keyText !== 'checked') {
      if (BigInt(kv.text) < (tokens.get(keyText) ?? 0n)) throw new Error('an earlier owner wrote ' + keyText);
      tokens.set(keyText, BigInt(kv.text));
      if (kv.modRevision > revision) fresh.add(keyText);
    }
    if (fresh.size === 8 || (isStopped && kv.modRevision >= revision)) break;
  }
  await client.close();`;

test('F15, V19: all partitions are worked on after each fault, by one owner', { timeout: 400_000 }, async () => {
  const cwd = createApp({ 'app.mjs': app, 'check.mjs': check });
  const run = startChaos(['--minutes=2.5', '--seed=1', '--check=node check.mjs', '--', 'node', 'app.mjs'], { cwd });
  const { code, lostLockCount, faultsNotRun } = await run.ended();
  expect(code, run.stdout).toBe(0);
  expect([lostLockCount > 0, faultsNotRun]).toEqual([true, []]);
});
