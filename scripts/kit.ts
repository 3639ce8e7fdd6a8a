/** `npm run kit`: runs one test of the deployment kit, in namespaces that end all its processes with it. */
import { spawnSync } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { CommandLine } from '../cluster/command-line.ts';
import { cacheDir, findEtcd } from './etcd/program.ts';
import { root } from './steps.ts';

const help = `Usage: npm run kit -- TEST

  chart          the Helm chart's procedures with a cluster file under a real control plane, while etcdctl holds a lock
  chart-upgrade  the procedures without a cluster file, the conversion to one, and the upgrade from the previous release
  systemd        install.sh and the units in an emulated machine, with a conversion and ten power cuts
  kubelet        the image under a real kubelet in an emulated machine

Needs Linux on x86-64, root, and the tools that \`.ci/install --verify\` installs. Debian roots are built once, in .cache/kit.
`;

const commandLine: CommandLine = new CommandLine({ name: 'kit', help, takesArguments: true });
const name = commandLine.args.join(' ');
if (!['chart', 'chart-upgrade', 'systemd', 'kubelet'].includes(name)) commandLine.fail('name one test, such as chart');
if (process.getuid?.() !== 0) commandLine.fail('run it as root');
if (name.startsWith('chart')) findEtcd({ ...process.env, BENCH_ETCD: '' }, cacheDir);

const folder = mkdtempSync(join(tmpdir(), 'leasehold-kit-'));
const tests = join(root, 'test/cluster/deployment/kit');
const env = { ...process.env, KIT: folder, PATH: `${tests}/bin:${cacheDir}/kubernetes/bin:${process.env['PATH']}` };

function succeeds(...args: readonly string[]): boolean {
  const flags = ['--mount', '--pid', '--fork', '--kill-child', '--mount-proc'];
  return spawnSync('unshare', [...flags, ...args], { cwd: root, env, stdio: 'inherit' }).status === 0;
}

// Only the preparation has a network.
if (
  succeeds('bash', `${tests}/prepare.sh`, name) &&
  succeeds('--net', process.execPath, `${tests}/${name}-process.ts`)
) {
  rmSync(folder, { recursive: true });
  process.stdout.write(`kit: ${name} passed\n`);
} else {
  process.stderr.write(`kit: ${name} failed; its files and logs are in ${folder}\n`);
  process.exitCode = 1;
}
