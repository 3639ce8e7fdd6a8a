// Waits until the pod's member serves, and then writes member.json.founded to a ConfigMap, because a Secret's folder is
// read-only. Members mount that ConfigMap beside their cluster file, which then founds no second cluster.
import { readFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';

const { env } = process;
const timeoutMs = 10_000;

async function isServing() {
  try {
    const response = await fetch(env.READY_URL, { signal: AbortSignal.timeout(timeoutMs) });
    await response.text();
    return response.ok;
  } catch {
    return false;
  }
}

async function mark() {
  const { id, epoch, foundUntil } = JSON.parse(readFileSync(env.CLUSTER_FILE, 'utf8')).member;
  if (Date.now() >= Date.parse(foundUntil)) return;
  const host = env.KUBERNETES_SERVICE_HOST.replace(/.*:.*/, '[$&]');
  const response = await fetch(`https://${host}:${env.KUBERNETES_SERVICE_PORT}${env.CONFIG_MAP_PATH}`, {
    method: 'PATCH',
    headers: {
      authorization: `Bearer ${readFileSync(env.TOKEN_FILE, 'utf8')}`,
      'content-type': 'application/merge-patch+json',
    },
    body: JSON.stringify({
      data: { 'member.json.founded': `cluster file ${id} has founded its cluster in epoch ${epoch}\n` },
    }),
    signal: AbortSignal.timeout(timeoutMs),
  });
  if (!response.ok) throw new Error(await response.text());
}

for (; ; await sleep(1_000)) {
  if (!(await isServing())) continue;
  try {
    await mark();
    break;
  } catch (error) {
    // A parser's error could quote the secret.
    const cause = error instanceof SyntaxError ? 'the cluster file is damaged' : (error.cause ?? error).message;
    process.stderr.write(`cannot write ${env.CONFIG_MAP_PATH} to the Kubernetes API, and will retry: ${cause}\n`);
    await sleep(timeoutMs);
  }
}
process.stdout.write('the cluster file can no longer found a cluster\n');
