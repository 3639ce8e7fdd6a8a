/**
 * The values of the Helm chart, checked without a cluster.
 * @module-tag slow
 */
import { spawnSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeEach, expect, test } from 'vitest';
import { parse, parseAllDocuments } from 'yaml';
import { findHelm } from '../../../scripts/chart.ts';
import { root } from '../../../scripts/steps.ts';

const chart = join(root, 'cluster/helm/leasehold');
const program = findHelm();
const defaults = parse(readFileSync(join(chart, 'values.yaml'), 'utf8'));

beforeEach(({ skip }) => {
  if (program === undefined) skip('there is no helm; `npm run chart` builds one');
});

function helm(command, values) {
  const options = { input: JSON.stringify(values), encoding: 'utf8', env: { ...process.env, KUBECONFIG: '/dev/null' } };
  const { status, stdout, stderr } = spawnSync(program, [...command.split(' '), chart, '--values=-'], options);
  if (status !== 0) throw new Error(stdout + stderr);
  return stdout;
}

function render(values) {
  const all = parseAllDocuments(helm('template leasehold', values)).map((document) => document.toJS());
  const find = (kind) => all.find((each) => each.kind === kind)?.spec;
  return { all, find, member: find('StatefulSet').template, backup: find('CronJob')?.jobTemplate.spec.template };
}

test('the schema and the warning about unknown values know exactly the documented values', () => {
  expect(helm('lint --strict', {})).toContain('0 chart(s) failed');
  expect(Object.keys(JSON.parse(readFileSync(join(chart, 'values.schema.json'), 'utf8')).properties)).toEqual(
    Object.keys(defaults),
  );
  const notes = helm('install leasehold --dry-run=client', { storageClass: 'fast' });
  expect(notes.match(/WARNING: the value \w+/g)).toEqual(['WARNING: the value storageClass']);
});

test('each value reaches the resources that it is for', () => {
  const common = {
    imagePullSecrets: [{ name: 'registry' }],
    nodeSelector: { pool: 'db' },
    tolerations: [{ operator: 'Exists' }],
    priorityClassName: 'high',
  };
  const metadata = { labels: { team: 'true' }, annotations: { note: 'a: "b"\n{{ c }}' } };
  const rack = { topologyKey: 'rack' };
  const { all, find, member, backup } = render({
    ...common,
    ...metadata,
    podLabels: { tier: '1', 'app.kubernetes.io/name': 'other' },
    podAnnotations: { scrape: 'true' },
    affinity: { podAntiAffinity: { requiredDuringSchedulingIgnoredDuringExecution: [rack] } },
    extraArgs: ['--log-level=warn'],
    extraEnv: [{ name: 'TZ', value: 'UTC' }],
    historyRetention: 0,
    storageClassName: 'fast',
    backupSchedule: '0 * * * *',
  });
  for (const resource of all) expect(resource.metadata).toMatchObject(metadata);
  for (const pod of [member, backup]) {
    expect(pod).toMatchObject({ metadata: { labels: metadata.labels }, spec: common });
  }
  expect(member.metadata).toMatchObject({
    labels: { tier: '1', 'app.kubernetes.io/name': 'leasehold' },
    annotations: { scrape: 'true' },
  });
  const terms = member.spec.affinity.podAntiAffinity.requiredDuringSchedulingIgnoredDuringExecution;
  expect(terms).toMatchObject([rack, { topologyKey: 'kubernetes.io/hostname' }]);
  const [{ args, env }] = member.spec.containers;
  expect([args, ...env.slice(-2)]).toEqual([
    ['--log-level=warn'],
    { name: 'LEASEHOLD_AUTO_COMPACTION_RETENTION', value: '0' },
    { name: 'TZ', value: 'UTC' },
  ]);
  for (const claim of [find('PersistentVolumeClaim'), find('StatefulSet').volumeClaimTemplates[0].spec]) {
    expect(claim.storageClassName).toBe('fast');
  }
});

test('values that an earlier release did not store have their defaults', () => {
  const oldest = ['image', 'members', 'existing', 'certificates', 'quotaBytes', 'memory', 'cpu', 'disk'];
  const removed = Object.keys(defaults).flatMap((name) => (oldest.includes(name) ? [] : [[name, null]]));
  const backups = { backupSchedule: '0 * * * *' };
  expect(render({ ...Object.fromEntries(removed), ...backups }).all).toEqual(render(backups).all);
});

test('the label that holds back drains changes with the pods, and only with them', () => {
  const label = (values) => render(values).member.metadata.labels['leasehold/template'];
  const changes = [
    {},
    { image: 'other' },
    { podAnnotations: { a: 'b' } },
    { labels: { a: 'b' } },
    { separateNodes: 'preferred' },
  ];
  expect(new Set(changes.map(label)).size).toBe(changes.length);
  expect(label({ disk: '8Gi', backupSchedule: '0 * * * *', annotations: { a: 'b' } })).toBe(label({}));
});

test.each([
  { members: 'three' },
  { members: null },
  { quotaBytes: '1Gi' },
  { memory: '2GB' },
  { historyRetention: '1d' },
  { separateNodes: false },
  { extraArgs: '--log-level=warn' },
  { extraEnv: [{ name: 'A', value: 1 }] },
  { imagePullSecrets: ['registry'] },
  { podLabels: { tier: 1 } },
  { serverTlsSecret: 'server' },
])('%j is refused by name', (values) => {
  expect(() => render(values)).toThrow(Object.keys(values)[0]);
});
