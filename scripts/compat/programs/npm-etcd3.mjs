/** Test program for npm's unmodified etcd3, against any endpoints. Reports to the runner in tab-separated lines. */
import { readFileSync } from 'node:fs';
import { createInterface } from 'node:readline/promises';
import { setTimeout as pause } from 'node:timers/promises';
import { Etcd3 } from 'etcd3';

const { COMPAT_CACERT: ca, COMPAT_CERT: cert, COMPAT_KEY: key, COMPAT_PASSWORD: password } = process.env;
// gRPC sends the host as the TLS server name, and Node 26 rejects an IP address there.
const toUrl = (host) => (ca === undefined ? `http://${host}` : `https://${host.replace('127.0.0.1', 'localhost')}`);
const hosts = (process.argv[2] ?? '').split(',').map(toUrl);
const responses = createInterface({ input: process.stdin })[Symbol.asyncIterator]();
const [rootCertificate, certChain, privateKey] = [ca, cert, key].map((file) => file && readFileSync(file));
const secureOptions = { credentials: { rootCertificate, certChain, privateKey }, auth: { username: 'app', password } };
const client = new Etcd3({ hosts, ...(ca === undefined ? {} : secureOptions) });

const report = (...fields) =>
  process.stdout.write(`${fields.map((field) => String(field).replace(/\s+/g, ' ')).join('\t')}\n`);

async function check(name, run) {
  try {
    const timeout = pause(45_000, undefined, { ref: false }).then(() => Promise.reject(new Error('timed out (45 s)')));
    report('passed', name, (await Promise.race([run(), timeout])) ?? '');
  } catch (error) {
    report('failed', name, error);
  }
}

async function requestAction(action) {
  report('ask', action);
  await responses.next();
}

await check('keys and txn', async () => {
  for (const name of ['a', 'b', 'c']) await client.put(`keys/${name}`).value(name);
  const txn = await client.if('keys/a', 'Value', '==', 'a').then(client.put('keys/d').value('d')).commit();
  const found = await client.getAll().prefix('keys/').limit(3).strings();
  const { deleted } = await client.delete().prefix('keys/');
  return `${JSON.stringify(found)}, txn ${txn.succeeded}, deleted ${deleted}`;
});

await check('leases', async () => {
  const renewed = client.lease(3);
  await renewed.put('leased/renewed').value('x');
  const idle = client.lease(3, { autoKeepAlive: false });
  await idle.put('leased/idle').value('x');
  await pause(7_000);
  const remaining = await client.getAll().prefix('leased/').keys();
  await renewed.revoke();
  return `two TTLs later ${remaining}, then ${await client.getAll().prefix('leased/').count()}`;
});

await check('watch', async () => {
  const watcher = await client.watch().prefix('watched/').create();
  const seen = [];
  watcher.on('put', (kv) => seen.push(Number(kv.value)));
  for (let i = 0; i < 50; i++) await client.put('watched/a').value(i);
  while (seen.length < 50) await pause(20);
  await watcher.cancel();
  return seen.every((value, i) => value === i);
});

await check('lock and election', async () => {
  const rejection = await client.lock('job').do(() =>
    client
      .lock('job')
      .acquire()
      .then(
        () => 'the lock has two holders',
        (error) => error.constructor.name,
      ),
  );
  const election = client.election('election');
  const campaign = election.campaign('first');
  await campaign.wait();
  const leader = await election.leader();
  await campaign.resign();
  return `${rejection}, ${leader}`;
});

// A renewed lease must survive the leader's failure, and a watch must see every acknowledged put.
const lease = client.lease(15);
let lost = false;
lease.on('lost', () => {
  lost = true;
});
await lease.put('failover/leased').value('x');
const watcher = await client.watch().key('failover/puts').create();
const seen = new Set();
watcher.on('put', (kv) => seen.add(Number(kv.value)));
const acknowledged = [];
const put = async (value) => {
  await client
    .put('failover/puts')
    .value(value)
    .then(
      () => acknowledged.push(value),
      () => pause(100),
    );
};
for (let i = 0; i < 50; i++) await put(i);
await requestAction('kill the leader');
await check('leader killed: writes continue', async () => {
  const before = acknowledged.length;
  for (let i = 50; acknowledged.length < before + 50; i++) await put(i);
});
await requestAction('restart the killed member');
await check('leader killed: the watch misses nothing', async () => {
  while (!acknowledged.every((value) => seen.has(value))) await pause(50);
});
await check('leader killed: the lease is held', async () => `${await client.get('failover/leased')}, lost: ${lost}`);
client.close();
process.exit(0);
