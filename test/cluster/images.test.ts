/**
 * The files for containers and Kubernetes: members start with the variables that they give, as the image's user, and find each other by the
 * names there. Machines of empty-hosts.ts stand in for containers. The chart makes the manifests.
 * @module-tag slow
 */
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { parse, parseAllDocuments } from 'yaml';
import { installedHelm, manifests, rendered } from '../../scripts/chart.ts';
import { root } from '../../scripts/steps.ts';
import { countedQuota } from '../../src/ops/memory.ts';
import { blocksOf, hostsMissing, onEmptyHosts } from './empty-hosts.ts';

const timeout = 300_000;

interface Container {
  readonly host: string;
  readonly variables: Readonly<Record<string, string>>;
}

/** Runs `certificates`, mounts the folder `from` at `to` in three containers, and starts their members. Returns what `after` prints. */
function start(
  containers: readonly Container[],
  certificates: string,
  from: string,
  to: string,
  after: string,
): string {
  const hosts = containers.map(({ host }, i) => `10.0.0.${i + 1} ${host}`).join('\n');
  const starts = containers.map(({ variables }, i) => {
    const lines = Object.entries(variables).map(([name, value]) => `${name}=${value}`);
    return `
echo '${lines.join('\n')}' >variables
scp -r $PACKAGE ${from} variables root@10.0.0.${i + 1}:
ssh root@10.0.0.${i + 1} "
  npm install --global --prefix=/opt/leasehold $PACKAGE
  echo '${hosts}' >>/etc/hosts
  install -d -o 1000 -g 1000 /var/lib/leasehold
  mkdir -p ${to} && cp -r $(basename ${from})/* ${to} && chgrp -R 1000 ${to} && chmod -R g+rX ${to}
  container variables leasehold >journal 2>&1 </dev/null &"`;
  });
  const script = ['PACKAGE=$(npm pack --silent)', certificates, ...starts, 'echo ---', after].join('\n');
  return onEmptyHosts(script).stdout.split('---\n')[1] ?? '';
}

test('compose.yaml starts three members', { timeout }, ({ skip }) => {
  const missing = hostsMissing();
  if (missing !== undefined) return skip(missing);
  const { services } = parse(readFileSync(join(root, 'cluster/containers/compose.yaml'), 'utf8'), { merge: true }) as {
    readonly services: Record<string, { readonly environment: Record<string, string>; readonly entrypoint: string[] }>;
  };
  const containers = ['n1', 'n2', 'n3'].map((host) => ({ host, variables: services[host]?.environment ?? {} }));
  const [, ...made] = services['certificates']?.entrypoint ?? [];
  const certificates = `node dist/bin/leasectl.js ${made.join(' ').replace('/etc/leasehold', 'certs')}`;
  const health = /n1 (leasectl endpoint health.*)/.exec(blocksOf('cluster/containers/README.md').join(''))?.[1];
  // As `up --wait` does: two members are healthy without the third, which is not listed before it has published its URL.
  const waits = [1, 2, 3].map(
    (n) => `ssh root@10.0.0.${n} 'container variables leasectl endpoint health --command-timeout=60s'`,
  );
  const after = [...waits, `ssh root@10.0.0.1 'container variables ${health}'`].join('\n');
  const said = start(containers, certificates, 'certs', '/etc/leasehold', after);
  const healthy = said.match(/\S+(?= is healthy)/g);
  expect(healthy?.sort()).toEqual(
    [...waits.map(() => '127.0.0.1'), 'n1', 'n2', 'n3'].map((host) => `https://${host}:2379`),
  );
});

interface Variable {
  readonly name: string;
  readonly value?: string;
  readonly valueFrom?: { readonly fieldRef: { readonly fieldPath: string } };
}

interface StatefulSet {
  readonly kind: string;
  readonly spec: {
    readonly template: {
      readonly spec: {
        readonly containers: readonly [{ readonly env: readonly Variable[]; readonly readinessProbe: object }];
      };
    };
  };
}

/** As Kubernetes does: a value may name variables above it. */
function variablesOf(env: readonly Variable[], host: string): Record<string, string> {
  const fields: Record<string, string> = { 'metadata.name': host, 'metadata.namespace': 'default' };
  const known: Record<string, string> = {};
  for (const { name, value, valueFrom } of env) {
    const text = value ?? fields[valueFrom?.fieldRef.fieldPath ?? ''] ?? '';
    known[name] = text.replace(/\$\((\w+)\)/g, (same, other: string) => known[other] ?? same);
  }
  return known;
}

test('the pods of leasehold.yaml are three members, and ready', { timeout }, ({ skip }) => {
  const missing = hostsMissing();
  if (missing !== undefined) return skip(missing);
  const all = parseAllDocuments(readFileSync(manifests, 'utf8')).map((document) => document.toJS() as StatefulSet);
  const [container] = all.find(({ kind }) => kind === 'StatefulSet')?.spec.template.spec.containers ?? [];
  const containers = [0, 1, 2].map((i) => {
    const name = `leasehold-${i}`;
    const domain = 'leasehold-members.default.svc';
    return { host: `${name}.${domain}`, variables: variablesOf(container?.env ?? [], name) };
  });
  const [certificates = ''] = blocksOf('cluster/kubernetes/README.md')[0]?.split('\n') ?? [];
  const probes = [1, 2, 3].map(
    (n) => `curl --silent --retry 60 --retry-delay 1 --retry-all-errors --fail http://10.0.0.${n}:2381/readyz`,
  );
  const said = start(containers, certificates, 'certs/members', '/etc/leasehold/tls', probes.join('\n'));
  expect(said).toBe('ok\nok\nok\n');
});

test('leasehold.yaml is what the chart makes', ({ skip }) => {
  const helm = installedHelm();
  if (helm === undefined) return skip('there is no helm; `npm run chart` builds one');
  expect(readFileSync(manifests, 'utf8')).toBe(rendered(helm));
  const other = rendered(helm, 'members=5', 'existing=true');
  expect(other).toContain(',leasehold-4=https://leasehold-4.$(DOMAIN):2380\n');
  expect(other).toMatch(/INITIAL_CLUSTER_STATE\n +value: existing\n/);
});

test('the version is that of the package, and the quota fits into the memory', () => {
  const textOf = (path: string): string => readFileSync(join(root, path), 'utf8');
  const { version } = JSON.parse(textOf('package.json')) as { version: string };
  const values = parse(textOf('cluster/helm/leasehold/values.yaml')) as Record<string, string | number>;
  expect(parse(textOf('cluster/helm/leasehold/Chart.yaml'))).toMatchObject({ version, appVersion: version });
  const texts = ['containers', 'helm', 'kubernetes'].flatMap((folder) =>
    readdirSync(join(root, 'cluster', folder), { recursive: true, withFileTypes: true })
      .filter((entry) => entry.isFile())
      .map((entry) => readFileSync(join(entry.parentPath, entry.name), 'utf8')),
  );
  const images = texts.flatMap((text) => text.match(/leasehold:\d+\.\d+\.\d+/g) ?? []);
  expect(new Set(images)).toEqual(new Set([`leasehold:${version}`]));
  const [quota, memory] = [Number(values['quotaBytes']), Number.parseInt(String(values['memory']), 10) * 2 ** 20];
  expect(countedQuota(quota, memory)).toBe(quota);
});
