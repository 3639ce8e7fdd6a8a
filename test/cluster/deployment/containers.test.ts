/**
 * The container and Kubernetes files: members start with their variables as the container's user, and find each other
 * by the configured names. Simulated hosts stand in for containers.
 * @module-tag slow
 */
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { parse, parseAllDocuments } from 'yaml';
import { findHelm, manifests, renderChart } from '../../../scripts/chart.ts';
import { root } from '../../../scripts/steps.ts';
import { effectiveQuota } from '../../../src/server/process/memory.ts';
import { hostsMissing, readCodeBlocks, runOnEmptyHosts } from './empty-hosts.ts';

const timeout = 300_000;

interface Container {
  readonly host: string;
  readonly variables: Readonly<Record<string, string>>;
}

/** Returns a script that mounts the folder `from` at `to` in three containers, and starts their members. */
function launch(containers: readonly Container[], from: string, to: string): string {
  const starts = containers.map(({ variables }, i) => {
    const lines = Object.entries(variables).map(([name, value]) => `${name}=${value}`);
    return `
echo '${lines.join('\n')}' >variables
scp -r ${from} variables root@10.0.0.${i + 1}:
ssh root@10.0.0.${i + 1} "
  mkdir -p ${to} && cp -r $(basename ${from})/* ${to} && chown -R 1000:1000 ${to}
  container variables leasehold >journal 2>&1 </dev/null & echo \\$! >pid"`;
  });
  return starts.join('\n');
}

/** Runs `setup`, and launches the members on empty hosts. Returns what `after` prints. */
function start(containers: readonly Container[], setup: string, from: string, to: string, after: string): string {
  const hosts = containers.map(({ host }, i) => `10.0.0.${i + 1} ${host}`).join('\n');
  const install = `
PACKAGE=$(npm pack --silent)
for n in 1 2 3; do
  scp -r $PACKAGE cluster/three-nodes root@10.0.0.$n:
  ssh root@10.0.0.$n "
    sh three-nodes/install-package.sh $PACKAGE
    echo '${hosts}' >>/etc/hosts
    install -d -o 1000 -g 1000 /var/lib/leasehold"
done`;
  const script = [install, setup, launch(containers, from, to), 'echo ---', after].join('\n');
  return runOnEmptyHosts(script).stdout.split('---\n')[1] ?? '';
}

/** Returns the members of a Compose file, and the command of its `setup` service, which writes to a folder `setup`. */
function readCompose(file: string, setup: string): { readonly containers: Container[]; readonly command: string } {
  const { services } = parse(readFileSync(join(root, 'cluster/containers', file), 'utf8'), { merge: true });
  expect(Object.values<object>(services).filter((service) => 'build' in service)).toHaveLength(1);
  const containers = ['n1', 'n2', 'n3'].map((host) => {
    // Members write their marker beside the cluster file.
    const volumes = [`${setup}:/etc/leasehold${setup === 'keys' ? '' : ':ro'}`, `${host}:/var/lib/leasehold`];
    expect(services[host]).toMatchObject({ init: true, volumes });
    return { host, variables: services[host].environment };
  });
  const [program, ...args] = services[setup].entrypoint;
  return { containers, command: `node dist/bin/${program}.js ${args.join(' ').replace('/etc/leasehold', setup)}` };
}

const composeCommands = readCodeBlocks('cluster/containers/README.md').join('');
const inContainer = (n: number, command: string): string => `ssh root@10.0.0.${n} 'container variables ${command}'`;
/** As `up --wait` does. Two members are healthy without the third, which is listed once it has published its URL. */
const waitUntilHealthy = [1, 2, 3]
  .map((n) => `${inContainer(n, 'leasectl endpoint health --command-timeout=60s')} >&2`)
  .join('\n');
const checkHealth = `${waitUntilHealthy}
  ${inContainer(1, /exec n1 (leasectl endpoint health.*)/.exec(composeCommands)[1])} | grep -o '.* is healthy' | sort`;
const allHealthy = ['n1', 'n2', 'n3'].map((host) => `https://${host}:2379 is healthy\n`).join('');

test('compose.yaml starts three members, which mark their file as used and serve a program on the host', { timeout }, ({
  skip,
}) => {
  const missing = hostsMissing();
  if (missing !== undefined) return skip(missing);
  const { containers, command } = readCompose('compose.yaml', 'keys');
  const after = `${checkHealth}
    node dist/bin/leasectl.js --cluster-file=keys/client.json --endpoints=https://10.0.0.2:2379 put a b
    ssh root@10.0.0.1 'grep -o "has founded" /etc/leasehold/member.json.founded'`;
  expect(start(containers, command, 'keys', '/etc/leasehold', after)).toBe(`${allHealthy}OK\nhas founded\n`);
});

test('compose.etcd-flags.yaml starts three members, and their conversion keeps the data', { timeout }, ({ skip }) => {
  const missing = hostsMissing();
  if (missing !== undefined) return skip(missing);
  const old = readCompose('compose.etcd-flags.yaml', 'certificates');
  const { containers, command } = readCompose('compose.yaml', 'keys');
  const after = `${checkHealth}
    ${inContainer(1, 'leasectl put kept yes')}
    for n in 1 2 3; do
      ssh root@10.0.0.$n 'kill $(cat pid); timeout 30 tail --pid=$(cat pid) -f /dev/null; rm -r /etc/leasehold'
    done
    ${command} ${/keys (--found-within.*)/.exec(composeCommands)[1]} >&2
    ${launch(containers, 'keys', '/etc/leasehold')}
    ${checkHealth}
    ${inContainer(3, 'leasectl get kept')}`;
  const output = start(old.containers, old.command, 'certificates', '/etc/leasehold', after);
  expect(output).toBe(`${allHealthy}OK\n${allHealthy}kept\nyes\n`);
});

interface Variable {
  readonly name: string;
  readonly value?: string;
  readonly valueFrom?: { readonly fieldRef?: { readonly fieldPath: string } };
}

/** As Kubernetes does: a value may name variables above it. */
function expandVariables(env: readonly Variable[], host: string): Record<string, string> {
  const fields: Record<string, string> = { 'metadata.name': host, 'metadata.namespace': 'default' };
  const known: Record<string, string> = {};
  for (const { name, value, valueFrom } of env) {
    const text = value ?? fields[valueFrom?.fieldRef?.fieldPath ?? ''] ?? '';
    known[name] = text.replace(/\$\((\w+)\)/g, (same, other: string) => known[other] ?? same);
  }
  return known;
}

/** The CronJob's command, with the default values. It is read from the template, so that this needs no Helm. */
function backupCommand() {
  const template = readFileSync(join(root, 'cluster/helm/leasehold/templates/backup.yaml'), 'utf8');
  const [list] = /(?<=command:\n)( +- .*\n)+/.exec(
    template.replace(/^ +{{- if include "leasehold.clusterFile.*\n/m, ''),
  );
  return parse(list.replace('{{ .Release.Name }}', 'leasehold').replace('{{ $keep }}', '24')).join(' ');
}

const kubernetesBlocks = readCodeBlocks('cluster/kubernetes/README.md');
const documented = (text) => kubernetesBlocks.find((block) => block.includes(text));

/** Stops the member on machine `n`. Runs a script of the README in the init container, and then its own command. */
function maintain(n, { env, command }, text) {
  const [, script] = /sh -ec '([^']*)'/.exec(documented(text));
  const variables = Object.entries(expandVariables(env, `leasehold-${n - 1}`)).map((pair) => pair.join('='));
  return `
    echo '${variables.join('\n')}' >init-variables; echo '${script}' >script; echo '${command.at(-1)}' >init
    scp init-variables script init root@10.0.0.${n}:
    ssh root@10.0.0.${n} 'kill -9 $(cat pid); container init-variables sh -ec "$(cat script)"' <backup.db >&2
    ssh root@10.0.0.${n} 'container init-variables sh -c "$(cat init)"'`;
}

test('the pods of manifest.yaml continue from a survivor, stay ready during an alarm, and restore a backup', {
  timeout,
}, ({ skip }) => {
  const missing = hostsMissing();
  if (missing !== undefined) return skip(missing);
  const all = parseAllDocuments(readFileSync(manifests, 'utf8')).map((document) => document.toJS());
  const pod = all.find(({ kind }) => kind === 'StatefulSet').spec.template.spec;
  const [{ env, readinessProbe }] = pod.containers;
  const containers = [0, 1, 2].map((i) => ({
    host: `leasehold-${i}.leasehold-members.default.svc`,
    variables: expandVariables(env, `leasehold-${i}`),
  }));
  const beforeKubectl = (text) => documented(text).split('\nkubectl')[0];
  const launchAgain = launch(containers, 'keys', '/etc/leasehold/keys');
  const curl = 'curl --silent --retry 120 --retry-delay 1 --retry-all-errors --fail';
  const probes = `for n in 1 2 3; do ${curl} "http://10.0.0.$n:2381${readinessProbe.httpGet.path}"; done`;
  const script = `
    post() {
      node dist/bin/leasectl.js cert --cluster-file=keys/client.json >&2
      ${curl} --noproxy '*' --resolve leasehold:2379:10.0.0.1 --cacert certs/client/ca.crt \\
        --cert certs/client/client.crt --key certs/client/client.key https://leasehold:2379/v3/$1 -d "$2"
      rm -r certs
    }
    ${probes}
    post kv/put '{"key":"AAAA","value":"kept"}' >&2
    for n in 2 3; do ssh root@10.0.0.$n 'kill -9 $(cat pid); rm -r /var/lib/leasehold/data'; done
    touch backup.db
    ${maintain(1, pod.initContainers[0], '--force-new-cluster')}
    ${launchAgain}
    ${probes}
    ssh root@10.0.0.1 'echo 10.0.0.2 leasehold >>/etc/hosts; install -d -o 1000 /var/lib/leasehold-backups
      container /dev/null ${backupCommand()} >&2 && cat /var/lib/leasehold-backups/*.db' >backup.db
    post kv/put '{"key":"AAAA","value":"lost"}' >&2
    post maintenance/alarm '{"action":"ACTIVATE","memberID":"1","alarm":"CORRUPT"}' >&2
    curl --silent http://10.0.0.1:2381/readyz | grep -o CORRUPT
    ${probes}
    ${beforeKubectl('--start-over --found-within=0')} >&2
    for n in 1 2 3; do scp keys/member.json root@10.0.0.$n:/etc/leasehold/keys; done
    ${[1, 2, 3].map((n) => maintain(n, pod.initContainers[0], 'leasehold restore')).join('')}
    ${launchAgain}
    ${probes}
    post kv/range '{"key":"AAAA"}' | grep -o '"value":"[a-z]*"'`;
  const ready = 'ok\nok\nok\n';
  const output = start(containers, beforeKubectl('helm install'), 'keys', '/etc/leasehold/keys', script);
  expect(output).toBe(`${ready}${ready}CORRUPT\n${ready}${ready}"value":"kept"\n`);
});

test('manifest.yaml matches the rendered chart', ({ skip }) => {
  const helm = findHelm();
  if (helm === undefined) return skip('there is no helm; `node scripts/chart.ts` builds one');
  expect(readFileSync(manifests, 'utf8')).toBe(renderChart(helm));
  const other = renderChart(helm, 'members=5', 'existing=true');
  expect(other).toContain(',leasehold-4=https://leasehold-4.$(DOMAIN):2380\n');
  expect(other).toMatch(/INITIAL_CLUSTER_STATE\n +value: existing\n/);
});

test('the versions match package.json, and the quota fits in the memory limit', () => {
  const readText = (path: string): string => readFileSync(join(root, path), 'utf8');
  const { version } = JSON.parse(readText('package.json')) as { version: string };
  const values = parse(readText('cluster/helm/leasehold/values.yaml')) as Record<string, string | number>;
  expect(parse(readText('cluster/helm/leasehold/Chart.yaml'))).toMatchObject({ version, appVersion: version });
  const texts = ['containers', 'helm', 'kubernetes'].flatMap((folder) =>
    readdirSync(join(root, 'cluster', folder), { recursive: true, withFileTypes: true })
      .filter((entry) => entry.isFile())
      .map((entry) => readFileSync(join(entry.parentPath, entry.name), 'utf8')),
  );
  const images = texts.flatMap((text) => text.match(/leasehold:\d+\.\d+\.\d+/g) ?? []);
  expect(new Set(images)).toEqual(new Set([`leasehold:${version}`]));
  const [quota, memory] = [Number(values['quotaBytes']), Number.parseInt(String(values['memory']), 10) * 2 ** 20];
  expect(effectiveQuota(quota, memory)).toBe(quota);
});
