/**
 * The files in cluster/three-nodes: the environment files and systemd units are valid, and the README's commands create
 * a cluster on three simulated hosts.
 * @module-tag slow
 */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { expect, test } from 'vitest';
import { readConfig } from '../../../src/server/config/config.ts';
import { CertificateFolder } from '../../../src/transport/tls/certificate-folder.ts';
import { tempDir } from '../../support/temp.ts';
import { hostsMissing, readCodeBlocks, runOnEmptyHosts } from './empty-hosts.ts';

const root = fileURLToPath(new URL('../../..', import.meta.url));
const deploymentDir = join(root, 'cluster/three-nodes');
const names = ['n1', 'n2', 'n3'];

/** As systemd reads an `EnvironmentFile`. */
function readEnvironmentFile(path: string): Record<string, string> {
  const lines = readFileSync(path, 'utf8').split('\n');
  return Object.fromEntries(lines.filter((line) => /^[^#]/.test(line)).map((line) => line.split(/=(.*)/s).slice(0, 2)));
}

test('the environment files define one three-member cluster without warnings', () => {
  const folder = tempDir('leasehold-hosts-');
  const certificates = new CertificateFolder(folder);
  certificates.addMember('n1', ['10.0.0.1'], '/etc/leasehold/tls');
  certificates.write();
  const tls = readEnvironmentFile(join(folder, 'n1/tls.env'));
  const configs = names.map((name) => {
    const read = readConfig([], { ...readEnvironmentFile(join(deploymentDir, `${name}.env`)), ...tls });
    if (read.type !== 'run') throw new Error(JSON.stringify(read));
    return read.config;
  });
  for (const [i, config] of configs.entries()) {
    expect(config).toMatchObject({ name: names[i], dataDir: '/var/lib/leasehold/data', initialError: undefined });
    expect(config.initialCluster.map((member) => member.name)).toEqual(names);
    expect(config.initialCluster).toEqual(configs[0]?.initialCluster);
    expect(config.warnings).toEqual([]);
  }
});

const blocks = readCodeBlocks('cluster/three-nodes/README.md');
const withoutFile = blocks.findIndex((block) => block.includes('leasectl.js cert'));
const documented = (text: string): string => blocks.find((block) => block.includes(text)) ?? '';
const installation = blocks.slice(0, blocks.indexOf(documented('FORCE_NEW_CLUSTER')));

const restore = (changeFile: string): string => `
    echo ---
    node dist/bin/leasectl.js put kept yes
    ssh root@10.0.0.2 'systemctl start leasehold-backup && cat $(ls /var/lib/leasehold-backups/* | tail -n 1)' >backup.db
    node dist/bin/leasectl.js put later yes
    {
      ${documented('snapshot status')}${changeFile}${documented('leasehold restore')}${documented('start --no-block')}
    } >/dev/null
    node dist/bin/leasectl.js get '' --prefix`;

/** Empties the disk of n2, starts it, and prints the number of voters with a new ID. */
const diskLost = `
  echo ---
  node dist/bin/leasectl.js member list >before
  ssh root@10.0.0.2 'systemctl stop leasehold && rm -r /var/lib/leasehold && systemctl start leasehold'
  countNew() { node dist/bin/leasectl.js member list | grep -vxFf before | grep -c 'started, n2, .*false$'; }
  for attempt in $(seq 60); do countNew >/dev/null && break; sleep 1; done
  countNew`;

test('the documented commands create a cluster, replace a disk and restore a backup, and a lease survives the loss of the leader', {
  timeout: 300_000,
}, ({ skip }) => {
  const missing = hostsMissing();
  if (missing !== undefined) return skip(missing);
  const after = `
    ssh root@10.0.0.1 'umask 077; sh three-nodes/install.sh n1; sh three-nodes/install-backup.sh'
    scp keys/client.json root@10.0.0.1:/root/member.json
    ssh root@10.0.0.1 '! sh three-nodes/install.sh n1'
    scp keys/member.json root@10.0.0.1:
    ssh root@10.0.0.1 '! sh three-nodes/install.sh n4 && umask 077 && sh three-nodes/install.sh n1 && test ! -e member.json'
    node dist/bin/leasectl.js cert
    echo ---
    curl --silent --cacert certs/client/ca.crt https://10.0.0.1:2379/health || echo refused without a certificate
    ssh root@10.0.0.1 'stat -c "%U %a" /var/lib/leasehold/data /etc/leasehold/member.json
      systemd-analyze --version >/dev/null || exit 0
      systemd-analyze verify leasehold.service leasehold-backup.service leasehold-backup.timer
      systemd-analyze security --offline=true --threshold=20 --no-pager leasehold.service >/dev/null && echo well confined'`;
  // The leader dies once renewals have begun. The second one after that was certainly sent to another.
  const leaderLost = String.raw`
    echo ---
    leasectl() { timeout 30 node dist/bin/leasectl.js "$@"; }
    leasectl recovery end >&2
    lease=$(leasectl lease grant 9 | cut -d' ' -f2)
    date +'granted before %T.%3N' >&2
    exec 3< <(leasectl lease keep-alive $lease | while read said; do date +"%T.%3N $said" >&2; echo $said; done)
    read -t 20 -u 3
    leasectl put worker/7 alive --lease=$lease
    power-off $(leasectl endpoint status | sed -n 's/^https:..10.0.0.\(.\):.* true, false, .*/\1/p')
    while read -t 0 -u 3; do read -u 3; done
    for renewal in 1 2; do read -t 20 -u 3 said; done
    echo $said | cut -d' ' -f3-
    leasectl get worker/7`;
  // Replaces the system's node, for one command, with one that reports a path in a home directory.
  const nodeInHome = `
    scp -r cluster/three-nodes root@10.0.0.1:
    ssh root@10.0.0.1 'mount -t tmpfs tmpfs /usr/local/sbin
      echo "echo /root/.nvm/bin/node" >/usr/local/sbin/node && chmod +x /usr/local/sbin/node
      ! sh three-nodes/install.sh n1'`;
  const { stdout, stderr } = runOnEmptyHosts(
    [nodeInHome, ...installation, after, diskLost, restore(documented('--start-over --found')), leaderLost].join('\n'),
  );
  const [readmeOutput = '', checksOutput, diskOutput, restoreOutput, failoverOutput] = stdout.split('---\n');
  expect(readmeOutput.match(/10\.0\.0\.[123]:2379 is healthy/g)).toHaveLength(3);
  expect(stderr).toContain('the service cannot read /root/.nvm/bin/node');
  expect(stderr).toContain("./member.json is damaged, or is a client's file");
  expect(stderr).toContain('./member.json does not list n4; use one of n1 n2 n3');
  const confined = stderr.includes('systemd-analyze') ? '' : 'well confined\n';
  expect(checksOutput).toBe(`refused without a certificate\nleasehold 700\nroot 640\n${confined}`);
  expect(stderr).not.toMatch(/leasehold(-backup)?\.(service|timer)/);
  expect(diskOutput).toBe('1\n');
  expect(restoreOutput).toMatch(/\nOK\nkept\nyes\n$/);
  expect(failoverOutput).toBe('OK\nkeepalived with TTL(9)\nworker/7\nalive\n');
});

test('members without their disks found no second cluster, and the documented commands start over and continue from a survivor', {
  timeout: 300_000,
}, ({ skip }) => {
  const missing = hostsMissing();
  if (missing !== undefined) return skip(missing);
  const loseDisks = (machines: string): string => `
    for n in ${machines}; do ssh root@10.0.0.$n 'systemctl stop leasehold && rm -r /var/lib/leasehold'; done
    for n in ${machines}; do ssh root@10.0.0.$n systemctl start leasehold; done`;
  const script = `
    ${installation[0]}${installation[1]}
    ${loseDisks('1 2 3')}
    echo ---
    node dist/bin/leasectl.js put second cluster --command-timeout=15s || echo no service
    echo ---
    ${documented('--start-over\n')}
    node dist/bin/leasectl.js put kept yes
    node dist/bin/leasectl.js --endpoints=https://10.0.0.1:2379 get kept
    ${loseDisks('2 3')}
    ${documented('FORCE_NEW_CLUSTER')}
    echo ---
    node dist/bin/leasectl.js --endpoints=https://10.0.0.3:2379 get kept --command-timeout=60s
    ssh root@10.0.0.1 'grep FORCE /etc/leasehold.env; grep -o "epoch.*" /etc/leasehold/member.json.founded'`;
  const [, emptyOutput, , survivorOutput] = runOnEmptyHosts(script).stdout.split('---\n');
  expect(emptyOutput).toBe('no service\n');
  expect(survivorOutput).toBe('kept\nyes\nepoch 1\n');
});

test('a cluster with certificates is installed, restored and converted, and then replaces a disk', {
  timeout: 300_000,
}, ({ skip }) => {
  const missing = hostsMissing();
  if (missing !== undefined) return skip(missing);
  const rerun = `
    ssh root@10.0.0.1 'umask 077; sh three-nodes/install.sh n1; sh three-nodes/install-backup.sh'
    node dist/bin/leasehold.js init --peers=n1=10.0.0.1 --out=early
    scp early/member.json root@10.0.0.1:
    ssh root@10.0.0.1 '! sh three-nodes/install.sh n1'
    echo ---
    ssh root@10.0.0.1 'stat -c "%U %a" /etc/leasehold/tls/peer.key; ls /etc/systemd/system/leasehold.service.d'`;
  const converted = `
    echo ---
    node dist/bin/leasectl.js member list >unconverted
    ${blocks.at(-1)}
    node dist/bin/leasectl.js member list | cmp - unconverted
    ssh root@10.0.0.1 'systemctl start leasehold-backup'
    echo ---
    ssh root@10.0.0.1 'grep -o "^[A-Z_]*" /etc/leasehold.env'
    node dist/bin/leasectl.js get kept`;
  const { stdout, stderr } = runOnEmptyHosts(
    [...blocks.slice(withoutFile, -1), rerun, restore(''), converted, diskLost].join('\n'),
  );
  const [installOutput, rerunOutput, restoreOutput, conversionOutput, keptOutput, diskOutput] = stdout.split('---\n');
  for (const output of [installOutput, conversionOutput]) {
    expect(output?.match(/10\.0\.0\.[123]:2379 is healthy/g)).toHaveLength(3);
  }
  expect(stderr).toContain('to convert it, first stop all members');
  expect(rerunOutput).toBe('root 640\nexisting.conf\n');
  expect(restoreOutput).toMatch(/\nOK\nkept\nyes\n$/);
  const settings = ['NAME', 'LISTEN_CLIENT_URLS', 'LISTEN_PEER_URLS', 'DATA_DIR', 'AUTO_COMPACTION_RETENTION'];
  expect(keptOutput).toBe(`${settings.map((name) => `LEASEHOLD_${name}\n`).join('')}kept\nyes\n`);
  expect(diskOutput).toBe('1\n');
});
