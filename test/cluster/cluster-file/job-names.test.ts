/**
 * Who sees the names of jobs in the metrics of a real member (A3).
 * @module-tag slow
 */
import { readFileSync } from 'node:fs';
import { get } from 'node:https';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { expect, test } from 'vitest';
import { freePorts } from '../../../src/platform/free-ports.ts';
import { runLeasectl } from '../../tools/cli/run-leasectl.ts';
import { createCluster } from './fixture.ts';

test('every scraper sees the team of a failed job, and only one that may read it sees the name', async () => {
  const cluster = await createCluster(['a']);
  const metricsUrl = `http://127.0.0.1:${(await freePorts(1))[0]}`;
  await cluster.startAll([`--listen-metrics-urls=${metricsUrl}`]);
  const path = (folder) => join(cluster.folder, folder, 'client.json');
  const admin = async (...args) =>
    expect(await runLeasectl([`--cluster-file=${cluster.memberFile}`, ...args])).toMatchObject({ code: 0 });
  const problems = (page) => page.match(/(?<=^leasehold_job_problems).*/gm) ?? [];
  const scrape = async (file) => {
    const { ca, cert, key } = JSON.parse(readFileSync(file, 'utf8')).client;
    const tls = { ca, cert, key, servername: 'member.leasehold.internal' };
    return problems(
      await text(await new Promise((resolve) => get(`https://${cluster.addresses.a}/metrics`, tls, resolve))),
    );
  };
  const fail = (client, name) =>
    client.once(name, { occurrence: 'x' }, () => Promise.reject(new Error('no'))).catch(() => {});

  await fail(cluster.client(), 'say "hi"');
  const own = '{name="say \\"hi\\"",status="failed",team=""} 1';
  expect(await scrape(cluster.clientFile)).toEqual([own]);
  expect(problems(await (await fetch(`${metricsUrl}/metrics`)).text())).toEqual([
    '{name="",status="failed",team=""} 1',
  ]);

  for (const team of ['billing', 'shop']) await admin('team', 'add', team, `--out=${join(cluster.folder, team)}`);
  await admin('cert', '--client=prometheus', `--out=${cluster.folder}`);
  for (const name of ['tax', 'pay']) await fail(cluster.client({ clusterFile: path('billing') }), name);
  const hidden = ['{name="",status="failed",team="billing"} 2', '{name="",status="failed",team=""} 1'];
  const named = ['pay', 'tax'].map((name) => `{name="billing/${name}",status="failed",team="billing"} 1`);
  await expect.poll(() => scrape(path('prometheus')), { timeout: 20_000, interval: 500 }).toEqual(hidden);
  expect(await Promise.all(['shop', 'billing'].map((team) => scrape(path(team))))).toEqual([
    hidden,
    [...named, hidden[1]],
  ]);

  await admin('user', 'add', 'prometheus', '--no-password');
  await admin('role', 'add', 'job-names');
  await admin('role', 'grant-permission', 'job-names', 'read', 'billing/once:', '--prefix');
  await admin('user', 'grant-role', 'prometheus', 'job-names');
  expect(await scrape(path('prometheus'))).toEqual([...named, hidden[1]]);
}, 120_000);
