/** Test program for npm's unmodified etcd3, against any endpoints. Reports to the runner in lines with tab-separated fields. */
import { readFileSync } from 'node:fs';
import { createInterface } from 'node:readline/promises';
import { setTimeout as pause } from 'node:timers/promises';
import { Etcd3 } from 'etcd3';

const { COMPAT_CACERT: ca, COMPAT_CERT: cert, COMPAT_KEY: key, COMPAT_PASSWORD: password } = process.env;
const hosts = (process.argv[2] ?? '').split(',').map((each) => `${ca === undefined ? 'http' : 'https'}://${each}`);
const responses = createInterface({ input: process.stdin })[Symbol.asyncIterator]();
const [rootCertificate, certChain, privateKey] = [ca, cert, key].map((file) => file && readFileSync(file));
const secureOptions = { credentials: { rootCertificate, certChain, privateKey }, auth: { username: 'app', password } };
const client = new Etcd3({ hosts, ...(ca === undefined ? {} : secureOptions) });

const report = (...fields) =>
  process.stdout.write(`${fields.map((each) => String(each).replace(/\s+/g, ' ')).join('\t')}\n`);

async function check(name, run) {
  try {
    const late = pause(45_000, undefined, { ref: false }).then(() => Promise.reject(new Error('timed out after 45 s')));
    report('passed', name, (await Promise.race([run(), late])) ?? '');
  } catch (error) {
    report('failed', name, error);
  }
}

async function requestAction(what) {
  report('ask', what);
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
  const kept = client.lease(3);
  await kept.put('leased/kept').value('x');
  const left = client.lease(3, { autoKeepAlive: false });
  await left.put('leased/left').value('x');
  await pause(7_000);
  const there = await client.getAll().prefix('leased/').keys();
  await kept.revoke();
  return `two TTLs later ${there}, then ${await client.getAll().prefix('leased/').count()}`;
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
  const refused = await client.lock('door').do(() =>
    client
      .lock('door')
      .acquire()
      .then(
        () => 'the lock has two holders',
        (error) => error.constructor.name,
      ),
  );
  const election = client.election('chair');
  const campaign = election.campaign('one');
  await campaign.wait();
  const leader = await election.leader();
  await campaign.resign();
  return `${refused}, ${leader}`;
});

// A renewed lease must survive the leader's failure, and a watch must see every acknowledged put.
const lease = client.lease(15);
let lost = false;
lease.on('lost', () => {
  lost = true;
});
await lease.put('through/leased').value('x');
const watcher = await client.watch().key('through/puts').create();
const seen = new Set();
watcher.on('put', (kv) => seen.add(Number(kv.value)));
const acknowledged = [];
const put = async (value) => {
  await client
    .put('through/puts')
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
await requestAction('start it again');
await check('leader killed: the watch misses nothing', async () => {
  while (!acknowledged.every((value) => seen.has(value))) await pause(50);
});
await check('leader killed: the lease is held', async () => `${await client.get('through/leased')}, lost: ${lost}`);
client.close();
process.exit(0);
