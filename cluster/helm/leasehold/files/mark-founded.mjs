// Waits until the pod's member serves, and then records that in a ConfigMap, so that members with empty volumes found no
// second cluster. They mount it beside their cluster file, whose own folder is read-only, or read a flag from it.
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

/** Returns the ConfigMap's data, or undefined if none is needed. */
function readMarker() {
  if (env.CLUSTER_FILE === undefined) return { 'initial-cluster-state': 'existing' };
  const { id, epoch, foundUntil } = JSON.parse(readFileSync(env.CLUSTER_FILE, 'utf8')).member;
  if (Date.now() >= Date.parse(foundUntil)) return undefined;
  return { 'member.json.founded': `cluster file ${id} has founded its cluster in epoch ${epoch}\n` };
}

async function mark() {
  const data = readMarker();
  if (data === undefined) return;
  const host = env.KUBERNETES_SERVICE_HOST.replace(/.*:.*/, '[$&]');
  const response = await fetch(`https://${host}:${env.KUBERNETES_SERVICE_PORT}${env.CONFIG_MAP_PATH}`, {
    method: 'PATCH',
    headers: {
      authorization: `Bearer ${readFileSync(env.TOKEN_FILE, 'utf8')}`,
      'content-type': 'application/merge-patch+json',
    },
    body: JSON.stringify({ data }),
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
process.stdout.write('members with empty volumes can no longer found a cluster\n');
