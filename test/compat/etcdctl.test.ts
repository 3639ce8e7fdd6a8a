/**
 * The part of `npm run compat` that needs nothing but what a whole `npm test` builds: every command of etcd 3.7's own etcdctl, typed at
 * three members of ours and at three of etcd 3.7, through the death of a leader. It prints the same.
 * @module-tag slow
 */
import { dirname } from 'node:path';
import { expect, test } from 'vitest';
import { ourProgram } from '../../cluster/member-process.ts';
import { typedAt } from '../../scripts/compat/clients/etcdctl.ts';
import { Cluster, type Server } from '../../scripts/compat/cluster.ts';
import { gaps } from '../../scripts/compat/gaps.ts';
import { verdictOf } from '../../scripts/compat/verdict.ts';
import { judge } from '../support/etcd-programs.ts';

test('etcdctl 3.7 prints what it prints with etcd 3.7', async ({ skip }) => {
  if (judge === undefined) return skip('there is no etcd 3.7 with its etcdctl: see above');
  const type = typedAt(dirname(judge), 7);
  const seen = async (server: Server) => {
    const cluster = await Cluster.start(server);
    try {
      return await type(cluster, () => {});
    } finally {
      await cluster.stop();
    }
  };
  const [ours, etcd] = await Promise.all([
    seen({ name: 'leasehold', command: [process.execPath, ourProgram] }),
    seen({ name: 'etcd', command: [judge] }),
  ]);
  expect(etcd.length).toBeGreaterThan(70);
  const { failures } = verdictOf('etcdctl-3.7', ours, etcd, gaps);
  expect(failures.filter(({ known }) => known === undefined)).toEqual([]);
}, 300_000);
