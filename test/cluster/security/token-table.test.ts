/**
 * The token table on real members. `npm run compat -- auth-tokens` also checks the expectations against etcd.
 * @module-tag slow
 */
import { setTimeout as pause } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { test } from 'vitest';
import { tokenTypes, withAuthCluster } from '../../../scripts/compat/auth/cluster.ts';
import { observeCells } from '../../../scripts/compat/auth/token-scenarios.ts';
import { cellName, expectedOnLeasehold } from '../../../scripts/compat/auth/token-table.ts';
import { probeOnce } from '../../support/rpc-probe.ts';

const program = fileURLToPath(new URL('../../../dist/bin/leasehold.js', import.meta.url));
const server = { name: 'leasehold', command: [process.execPath, program] } as const;
const options = { timeout: 240_000, concurrent: true };

test.for(tokenTypes)('every cell with %s tokens has its expected outcome', options, async (tokenType, { expect }) => {
  const cells = await observeCells(server, tokenType);
  expect(cells).toHaveLength(11 * 11);
  for (const cell of cells) expect.soft(cell.outcome, cellName(cell)).toBe(expectedOnLeasehold(cell));
});

test('a simple token that only renews on one member stays valid on the other', options, async ({ expect }) => {
  const ttlSeconds = 12;
  const method = '/etcdserverpb.Lease/LeaseKeepAlive';
  await withAuthCluster(server, { tokenType: 'simple', ttlSeconds, members: 2 }, async (admin) => {
    const [used, unused] = [await admin.login('root'), await admin.login('root')];
    for (const endMs = performance.now() + (ttlSeconds + 2) * 1_000; performance.now() < endMs; await pause(500)) {
      await probeOnce(method, { ID: 1 }, { transport: 'gRPC', endpoint: admin.endpoint, token: used });
    }
    const other = { transport: 'gRPC', endpoint: admin.cluster.endpoints[1] as string } as const;
    expect((await probeOnce(method, { ID: 1 }, { ...other, token: used })).outcome).toBe('ok');
    expect((await probeOnce(method, { ID: 1 }, { ...other, token: unused })).outcome).toMatch('invalid auth token');
  });
});
