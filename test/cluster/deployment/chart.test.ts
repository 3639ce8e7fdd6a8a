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
  if (program === undefined) skip('there is no helm; `node scripts/chart.ts` builds one');
});

function helm(command, values) {
  const options = { input: JSON.stringify(values), encoding: 'utf8', env: { ...process.env, KUBECONFIG: '/dev/null' } };
  const { status, stdout, stderr } = spawnSync(program, [...command.split(' '), chart, '--values=-'], options);
  if (status !== 0) throw new Error(stdout + stderr);
  return stdout;
}

function render(values, release = 'leasehold') {
  const all = parseAllDocuments(helm(`template ${release}`, values), { version: '1.1' }).map((document) =>
    document.toJS(),
  );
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
    separateNodes: 'required',
    affinity: { podAntiAffinity: { requiredDuringSchedulingIgnoredDuringExecution: [rack] } },
    extraArgs: ['--log-level=warn'],
    extraEnv: [{ name: 'TZ', value: 'UTC' }],
    historyRetention: 0,
    storageClassName: 'fast',
    backupSchedule: '0 * * * *',
  });
  for (const resource of all) expect(resource.metadata).toMatchObject(metadata);
  for (const pod of [member, backup, find('Job').template]) {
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
    ['--cluster-file=/etc/leasehold/keys/member.json', '--log-level=warn'],
    { name: 'LEASEHOLD_AUTO_COMPACTION_RETENTION', value: '0' },
    { name: 'TZ', value: 'UTC' },
  ]);
  for (const claim of [find('PersistentVolumeClaim'), find('StatefulSet').volumeClaimTemplates[0].spec]) {
    expect(claim.storageClassName).toBe('fast');
  }
});

test('with a cluster file, each pod gets only its own file, and scaling restarts no member', () => {
  const values = { clusterFile: '123', extraArgs: ['--log-level=warn'], backupSchedule: '0 * * * *' };
  const { all, member, backup } = render(values);
  const items = (key) => [{ key, path: key }];
  expect(member.spec.volumes[0].projected).toEqual({
    defaultMode: 0o440,
    sources: [
      { secret: { name: '123', items: items('member.json') } },
      { configMap: { name: 'leasehold-founded', optional: true } },
    ],
  });
  expect(backup.spec.volumes[1].secret).toEqual({ secretName: '123', items: items('member.json'), defaultMode: 0o440 });
  const withToken = member.spec.containers.filter(({ volumeMounts }) =>
    volumeMounts.some(({ name }) => name === 'api'),
  );
  expect(withToken.map(({ name }) => name)).toEqual(['mark-founded']);
  expect(member.spec.containers[0].args).toEqual([
    '--cluster-file=/etc/leasehold/keys/member.json',
    '--log-level=warn',
  ]);
  expect(render({ ...values, members: 5 }).member).toEqual(member);
  // A converted release still has these.
  const unused = { existing: true, serverTlsSecret: 'a', peerTlsSecret: 'b', backupTlsSecret: 'c' };
  expect(render({ ...values, ...unused }).all).toEqual(all);
  expect(helm('install leasehold --dry-run=client', values)).not.toMatch(/existing=true|WARNING/);
});

test("members use a cluster file, unless a value asks for etcd's flags", () => {
  expect(render({}).all).toEqual(render({ clusterFile: 'leasehold-keys' }).all);
  for (const values of [{ certificates: 'a' }, { existing: true }, { serverTlsSecret: 'a', peerTlsSecret: 'b' }]) {
    expect(render(values).member.spec.volumes[0].name).toBe('certificates');
  }
});

test("with etcd's flags, the pods record the founding, unless the cluster is declared to exist", () => {
  const stateOf = ({ member }) => member.spec.containers[0].env.find(({ name }) => name.endsWith('CLUSTER_STATE'));
  const founding = render({ certificates: 'a' });
  const { configMapKeyRef } = stateOf(founding).valueFrom;
  expect(configMapKeyRef).toEqual({ name: 'leasehold-founded', key: 'initial-cluster-state', optional: true });
  expect(founding.member.spec.containers.map(({ name }) => name)).toEqual(['leasehold', 'mark-founded']);
  // After an uninstall, the marker would keep a new installation from starting.
  expect(JSON.stringify(founding.all.find(({ kind }) => kind === 'ConfigMap'))).not.toContain('keep');

  const existing = render({ existing: true });
  expect(stateOf(existing).value).toBe('existing');
  expect(existing.member.spec.volumes.map(({ name }) => name)).toEqual(['certificates']);
  expect(existing.all.map(({ kind }) => kind)).not.toContain('Role');
});

test('each member requires a node of its own, unless separateNodes is preferred', () => {
  const rules = (values) => Object.keys(render(values).member.spec.affinity.podAntiAffinity);
  for (const values of [{}, { separateNodes: '' }]) {
    expect(rules(values)).toEqual(['requiredDuringSchedulingIgnoredDuringExecution']);
  }
  expect(rules({ separateNodes: 'preferred' })).toEqual(['preferredDuringSchedulingIgnoredDuringExecution']);
});

test.each(['123', 'true', 'no', '1e3', 'null', 'a: b #c'])('the name %s stays a string', (name) => {
  const names = { image: name, certificates: name, backupCertificate: name, backupSchedule: '0 * * * *' };
  const { member, backup } = render(names);
  const tls = render({ ...names, serverTlsSecret: name, peerTlsSecret: name, backupTlsSecret: name });
  expect([
    ...[...member.spec.initContainers, ...member.spec.containers, ...backup.spec.containers].map(({ image }) => image),
    member.spec.volumes[0].secret.secretName,
    backup.spec.containers[0].env[0].valueFrom.secretKeyRef.name,
    ...[backup, tls.backup].map(({ spec }) => spec.volumes[1].secret.secretName),
    ...tls.member.spec.volumes[0].projected.sources.map(({ secret }) => secret.name),
  ]).toEqual(Array(10).fill(name));
});

test('a release name stays a string', () => {
  expect(JSON.stringify(render({}, 'on').all)).toBe(
    JSON.stringify(render({}, 'release').all)
      .replaceAll('release', 'on')
      .replace(/"[0-9a-f]{12}"/g, JSON.stringify(render({}, 'on').member.metadata.labels['leasehold/template'])),
  );
});

test('false, 0 and -1 keep their meaning, also as strings', () => {
  for (const off of ['false', 'False', '0', 0]) expect(render({ existing: off }).all).toEqual(render({}).all);
  for (const on of ['true', 1]) expect(render({ existing: on }).all).toEqual(render({ existing: true }).all);
  expect(render({ backupSchedule: 'false' }).all).toEqual(render({}).all);
  const { member, backup } = render({ quotaBytes: -1, backupKeep: 0, backupSchedule: '0 * * * *' });
  expect(member.spec.containers[0].env).toContainEqual({ name: 'LEASEHOLD_QUOTA_BACKEND_BYTES', value: '-1' });
  expect(backup.spec.containers[0].command).toContain('--keep=1000000000');
});

test('values that `--reuse-values` leaves out have their defaults', () => {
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
  { clusterFile: true },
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
