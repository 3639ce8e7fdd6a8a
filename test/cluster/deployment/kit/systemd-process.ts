/** `npm run kit -- systemd`: the scripts and units of cluster/three-nodes under real systemd. */
import assert from 'node:assert/strict';
import { randomInt } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { until } from '../../../../cluster/launcher/poll.ts';
import { Guest } from './guest.ts';
import { eventually, log, run } from './steps.ts';

const powerCuts = 10;
const tls = '--cacert client/ca.crt --cert client/client.crt --key client/client.key';
const url = 'https://127.0.0.1:2379/v3/kv';

run(`cd clone; node dist/bin/leasectl.js cert n1=10.0.0.1 --client=client,backup
  cp -r leasehold-*.tgz cluster/three-nodes certs/n1 certs/client certs/backup ../guest/root
  node dist/bin/leasehold.js init --peers=n1=10.0.0.1 --found-within=0 --out=../guest/root/keys
  node dist/bin/leasectl.js cert --cluster-file=../guest/root/keys/client.json --out=../guest/root/keys
  cp -r ../guest/root/keys ../guest/root/next; node dist/bin/leasehold.js init --start-over --out=../guest/root/next
  node dist/bin/leasectl.js cert --cluster-file=../guest/root/next/client.json --out=../guest/root/next`);
const guest = new Guest();
const show = (unit, property) => guest.run(`systemctl show --value --property=${property} ${unit}`);
const waitUntilActive = (unit) => eventually(() => guest.run(`sleep 2; systemctl is-active ${unit}`), 600);
const readKey = async () => JSON.parse(await guest.run(`curl -sS ${tls} ${url}/range -d '{"key":"aw=="}'`)).kvs[0];

log('install under a strict umask');
await guest.boot();
await guest.run('umask 077; sh three-nodes/install.sh n1');
const installed = JSON.parse(
  await guest.run('cat /opt/leasehold/lib/node_modules/leasehold/node_modules/.package-lock.json'),
).packages;
const locked = JSON.parse(readFileSync('package-lock.json', 'utf8')).packages;
for (const [path, { version }] of Object.entries(installed)) {
  assert.deepEqual([path, version, undefined], [path, locked[path].version, locked[path].dev]);
}

log('without a quorum, the machine boots and a backup fails');
await guest.shutDown();
await guest.boot();
await waitUntilActive('multi-user.target');
await assert.rejects(guest.run('umask 077; sh three-nodes/install-backup.sh'), /leasehold-backup.service failed/);
assert.deepEqual([await show('leasehold', 'ActiveState'), await show('leasehold', 'NRestarts')], ['activating', '0']);
await guest.run('test ! -e /etc/leasehold/existing.env');

log('make it a cluster of one, install again, and restart');
await guest.run(`sed -i 's/,n2=.*//' /etc/leasehold.env; echo LEASEHOLD_ELECTION_TIMEOUT=5000 >>/etc/leasehold.env`);
assert.match(await guest.run('sh three-nodes/install.sh n1'), /kept .etc.leasehold.env/);
await guest.run(`systemctl restart leasehold; curl -fsS ${tls} ${url}/put -d '{"key":"aw=="}'`);

log('once it has served, later starts only join');
await guest.run('systemctl restart leasehold');
await guest.run(
  `grep -qzx LEASEHOLD_INITIAL_CLUSTER_STATE=existing /proc/${await show('leasehold', 'MainPID')}/environ`,
);

log('the timer saves a backup');
// Emulation is too slow for the default timeouts.
await guest.run(`printf 'ETCDCTL_%s_TIMEOUT=2m\\n' COMMAND DIAL >/etc/leasehold/backup.env`);
// Setting the clock cannot skip the random delay: systemd counts that of a missed run from the boot.
await guest.run(`sed -i /^RandomizedDelaySec=/d /etc/systemd/system/leasehold-backup.timer
  systemctl daemon-reload; date -s '+90 minutes'`);
await eventually(() => guest.run('sleep 2; ls /var/lib/leasehold-backups/*.db'), 600);
assert.notEqual(await show('leasehold-backup.timer', 'LastTriggerUSec'), '');
// A scheduled backup that began before the conversion would fail, and so would a start that joins it.
await guest.run('systemctl disable --now leasehold-backup.timer; systemctl stop leasehold-backup');

log('convert it to a cluster file, and back up');
const convert = 'umask 077; cp keys/member.json .; sh three-nodes/install.sh n1';
await assert.rejects(guest.run(convert), /first stop all members/);
await guest.run(`systemctl stop leasehold; ${convert}; rm -r client /etc/leasehold/backup; mv keys/client .`);
await waitUntilActive('leasehold');
await guest.run('systemctl start leasehold-backup');

log('restart after a crash, and stop');
await guest.run('systemctl kill --signal=KILL leasehold');
await waitUntilActive('leasehold');
assert.equal(await show('leasehold', 'NRestarts'), '1');
await guest.run('systemctl stop leasehold');
assert.deepEqual([await show('leasehold', 'Result'), await show('leasehold', 'ExecMainStatus')], ['success', '0']);
await guest.run('systemctl start leasehold; sync');

// Each put raises the key's version by one.
let total = 0;
for (let cut = 1; cut <= powerCuts; cut++) {
  guest.start(
    `curl -sN --parallel --parallel-max 4 --no-progress-meter ${tls} -d '{"key":"aw==","value":"${'A'.repeat(1_000)}"}' '${url}/put?n=[1-100000]'`,
  );
  const acknowledged = () =>
    Array.from(guest.output.matchAll(/"revision":"(\d+)"/g), ([, revision]) => Number(revision));
  await until(() => acknowledged().length >= 100, 'writes are acknowledged', 300_000);
  await sleep(randomInt(5_000));
  await guest.cutPower();
  const newest = Math.max(...acknowledged());
  total += acknowledged().length;
  await guest.boot();
  await waitUntilActive('leasehold');
  const { version, mod_revision: found } = await readKey();
  log(`power cut ${cut}: revision ${newest} was acknowledged, and ${found} is stored`);
  assert.ok(Number(found) >= newest && Number(version) > total);
  assert.equal(await show('leasehold', 'NRestarts'), '0');
}
log(`all ${total} acknowledged writes were kept`);

log('found a new cluster');
await guest.run(`cp next/member.json /etc/leasehold; cp next/client/* client; systemctl restart leasehold
  curl -fsS ${tls} ${url}/put -d '{"key":"aw=="}'`);
assert.equal((await readKey()).version, '1');
assert.match(await guest.run('cat /etc/leasehold/member.json.founded'), /in epoch 1$/);
process.exit();
