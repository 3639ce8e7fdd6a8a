// A ledger in two versions, of which one loses updates. Test each with:
//
//   npx leasehold-cluster --chaos --minutes=1 --check='node ledger.mjs check' -- node ledger.mjs unfenced
//   npx leasehold-cluster --chaos --minutes=1 --check='node ledger.mjs check' -- node ledger.mjs fenced
import { setTimeout as sleep } from 'node:timers/promises';
import { Client, LeaseError } from 'leasehold/client';

const [mode] = process.argv.slice(2);
if (!['unfenced', 'fenced', 'check'].includes(mode)) {
  console.error('usage: node ledger.mjs unfenced | fenced | check');
  process.exit(2);
}
const client = new Client({ endpoints: (process.env.LEASEHOLD_ENDPOINTS ?? '127.0.0.1:2379').split(',') });

/** Adds 1 to the balance, and records the deposit in the same transaction. */
async function deposit(held) {
  const balance = Number((await client.get('balance'))?.text ?? 0);
  // With the guard, the cluster applies the writes only if the lock is still held with this token.
  const txn = mode === 'fenced' ? client.txn().if(held.guard) : client.txn();
  // A process can be paused anywhere, also after its last check. If that outlasts its TTL, others change the balance.
  await sleep(300);
  const writes = (t) => [t.put('balance', String(balance + 1)), t.put(`deposits/${held.token}`, '1')];
  const { succeeded } = await txn.then(writes).commit();
  console.log(`token ${held.token}: ${succeeded ? `balance ${balance} -> ${balance + 1}` : 'the write was rejected'}`);
}

/** The invariant: the balance is the sum of the deposits. */
async function check() {
  const reads = (t) => [t.get('balance'), t.count({ prefix: 'deposits/' })];
  const [stored, deposits] = (await client.txn().then(reads).commit()).responses;
  const balance = Number(stored?.text ?? 0);
  console.log(`${deposits} deposits, and the balance is ${balance}`);
  process.exitCode = balance === deposits ? 0 : 1;
  await client.close();
}

if (mode === 'check') await check();
while (mode !== 'check') {
  await client.lock('ledger', { ttl: '3s' }, deposit).catch((error) => {
    if (!(error instanceof LeaseError)) throw error;
    console.log(error.message);
  });
}
