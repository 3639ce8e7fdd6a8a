/**
 * Simulates three empty hosts, 10.0.0.1 to 10.0.0.3, and a workstation that runs a script in a clone of this tree. They
 * are network namespaces with separate files. `hosts/` has stand-ins for ssh, the npm registry and systemd.
 */
import { spawnSync } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { cloneTo, gitMissing } from '../../support/clone.ts';

const root = fileURLToPath(new URL('../../..', import.meta.url));
const namespacesScript = fileURLToPath(new URL('../../../cluster/launcher/namespaces.sh', import.meta.url));
const beginScript = fileURLToPath(new URL('hosts/begin.sh', import.meta.url));
const unshareArgs = ['--mount', '--net', '--pid', '--fork', '--kill-child', '--mount-proc', namespacesScript];

/** Shorter than the test timeout. */
const limitMs = 280_000;

/** Returns the reason if the hosts cannot be simulated here. */
export function hostsMissing(): string | undefined {
  if (gitMissing !== undefined) return gitMissing;
  const probe = spawnSync('unshare', [...unshareArgs, 'true'], { encoding: 'utf8' });
  return probe.status === 0 ? undefined : `no namespaces: ${probe.error?.message ?? probe.stderr.trim()}`;
}

/** Runs a bash script in the clone and cleans up. If a command fails, throws with the output and the members' logs. */
export function runOnEmptyHosts(script: string): { readonly stdout: string; readonly stderr: string } {
  const folder = mkdtempSync(join(tmpdir(), 'leasehold-hosts-'));
  try {
    const clone = join(folder, 'clone');
    cloneTo(clone);
    writeFileSync(join(folder, 'script'), script);
    const { status, stdout, stderr } = spawnSync('unshare', [...unshareArgs, beginScript, join(folder, 'script')], {
      cwd: clone,
      encoding: 'utf8',
      timeout: limitMs,
      killSignal: 'SIGKILL',
      env: { ...process.env, HOSTS: join(folder, 'hosts'), TREE: root },
    });
    if (status === 0) return { stdout, stderr };
    throw new Error(`exit ${status}\n${stdout}${stderr}`);
  } finally {
    rmSync(folder, { recursive: true, force: true });
  }
}

const etcdFlagsHeadings: Readonly<Record<string, string>> = {
  'cluster/three-nodes/README.md': 'With systemd',
  'cluster/kubernetes/README.md': 'In Kubernetes',
  'cluster/containers/README.md': 'With Docker Compose',
};

/** Returns the untagged code blocks of a kit's page, and then those of its section in the page on etcd's flags. */
export function readCodeBlocks(page: string): readonly string[] {
  const sections = readFileSync(join(root, 'docs/operate/etcd-flags.md'), 'utf8').split('\n## ');
  const section = sections.find((text) => text.startsWith(`${etcdFlagsHeadings[page]}\n`));
  const text = readFileSync(join(root, page), 'utf8') + section;
  return [...text.matchAll(/^```\n([\s\S]*?)^```$/gm)].map(([, block = '']) => block);
}
