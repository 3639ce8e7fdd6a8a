/**
 * The part of `npm run compat` that needs only what `npm test` builds. Runs every etcdctl 3.7 command against
 * three-member clusters of leasehold and etcd 3.7, including a leader failure, and compares the output.
 * @module-tag slow
 */
import { dirname } from 'node:path';
import { expect, test } from 'vitest';
import { etcdRevisions } from '../../cluster/launcher/layout.ts';
import { defaultProgram } from '../../cluster/launcher/member-process.ts';
import { scriptRunner } from '../../scripts/compat/clients/etcdctl.ts';
import { Cluster, type Server } from '../../scripts/compat/cluster.ts';
import { gaps } from '../../scripts/compat/gaps.ts';
import { compareChecks } from '../../scripts/compat/verdict.ts';
import { referenceEtcd } from '../support/etcd-programs.ts';

test('etcdctl 3.7 prints the same for leasehold as for etcd 3.7', async ({ skip }) => {
  if (referenceEtcd === undefined) return skip('there is no etcd 3.7 with its etcdctl: see above');
  const run = scriptRunner(dirname(referenceEtcd), 7);
  const runAgainst = async (server: Server) => {
    const cluster = await Cluster.start(server, { extraFlags: server.name === 'etcd' ? [] : [etcdRevisions] });
    try {
      return await run(cluster, () => {});
    } finally {
      await cluster.stop();
    }
  };
  const [ours, etcd] = await Promise.all([
    runAgainst({ name: 'leasehold', command: [process.execPath, defaultProgram] }),
    runAgainst({ name: 'etcd', command: [referenceEtcd] }),
  ]);
  expect(etcd.length).toBeGreaterThan(70);
  const { failures } = compareChecks('etcdctl-3.7', ours, etcd, gaps);
  expect(failures.filter(({ known }) => known === undefined)).toEqual([]);
}, 300_000);
