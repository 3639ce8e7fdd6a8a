/**
 * `node scripts/chart.ts`: renders the Helm chart to `cluster/kubernetes/manifest.yaml`, so that both deploy the same.
 * Takes helm from the PATH, or builds one from the Go module proxy.
 */
import { spawnSync } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { CommandLine } from '../cluster/command-line.ts';
import { root } from './steps.ts';

export const manifests = join(root, 'cluster/kubernetes/manifest.yaml');
const tools = join(root, '.cache/tools');

/** Returns undefined if helm is not installed. */
export function findHelm(): string | undefined {
  return [join(tools, 'helm'), 'helm'].find((command) => spawnSync(command, ['version']).status === 0);
}

/** Renders all resources of the chart with the given values. */
export function renderChart(helm: string, ...values: readonly string[]): string {
  const set = values.flatMap((value) => ['--set', value]);
  const text = run(helm, ['template', 'leasehold', join(root, 'cluster/helm/leasehold'), ...set]);
  const header = '# biome-ignore-all format: made from cluster/helm/leasehold by `npm run fix`.\n';
  return header + text.replace(/^# Source: .*\n| +$/gm, '');
}

function run(command: string, args: readonly string[], env = process.env): string {
  const { status, stdout, stderr, error } = spawnSync(command, args, { encoding: 'utf8', env });
  if (status !== 0) throw new Error(`${command} ${args[0]} failed: ${error?.message ?? stderr}`);
  return stdout;
}

const help = `Usage: node scripts/chart.ts

Renders cluster/helm/leasehold to cluster/kubernetes/manifest.yaml. Takes helm from the PATH, or builds one with Go.
`;

function main(): void {
  new CommandLine({ name: 'chart', help });
  let helm = findHelm();
  if (helm === undefined) {
    process.stdout.write('building helm, once\n');
    run('nice', ['go', 'install', 'helm.sh/helm/v4/cmd/helm@latest'], { ...process.env, GOBIN: tools });
    helm = join(tools, 'helm');
  }
  writeFileSync(manifests, renderChart(helm));
}

if (process.argv[1] === fileURLToPath(import.meta.url)) main();
