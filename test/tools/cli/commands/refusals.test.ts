/** Tests that the commands that run until they are interrupted continue after a member has refused them. */
import { expect, onTestFinished, test } from 'vitest';
import { leasectl } from '../../../../src/tools/cli/leasectl.ts';
import { noResponse, type Script, type ScriptedResponse, ScriptedServer } from '../scripted-server.ts';

const corrupt = { code: 15, details: 'etcdserver: corrupt cluster' };
const noSpace = { code: 8, details: 'etcdserver: mvcc: database space exceeded' };
const header = { revision: 7 };
const kv = { key: Buffer.from('job/1'), value: Buffer.from('host-7'), lease: 1, create_revision: 7, mod_revision: 7 };
const lease = { header, ID: 1, TTL: 2 };

/** Returns a handler that gives these responses in order, and then repeats the last. */
function inOrder(...responses: ScriptedResponse[]): () => ScriptedResponse {
  return () => (responses.length > 1 ? responses.shift() : responses[0]) as ScriptedResponse;
}

/** Runs a command until it prints something or exits, and returns what it printed. */
async function firstOutput(script: Script, argv: readonly string[]): Promise<string> {
  const server = await ScriptedServer.start(script);
  const interrupt = new AbortController();
  onTestFinished(() => {
    interrupt.abort();
    server.stop();
  });
  return await new Promise((resolve) => {
    const print = (text: string | Uint8Array): void => resolve(String(Buffer.from(text as string)));
    const host = { env: {}, interrupted: interrupt.signal, input: async () => Buffer.alloc(0) };
    void leasectl([`--endpoints=${server.endpoint}`, ...argv], { ...host, sink: { out: print, err: print } });
  });
}

test('elect campaigns after an alarm has refused its lease, its key and the read of that key', async () => {
  const entered = { header, succeeded: true, responses: [{ response_put: {} }, { response_range: { kvs: [kv] } }] };
  const script = {
    LeaseGrant: inOrder(noSpace, { ...lease, TTL: 60 }),
    LeaseKeepAlive: () => ({ ...lease, TTL: 60 }),
    Txn: inOrder(noSpace, entered),
    Range: inOrder(corrupt, { header, kvs: [kv] }),
    Watch: () => noResponse,
  };
  expect(await firstOutput(script, ['elect', 'job', 'host-7'])).toContain('job/1');
});

test('elect --listen prints the leader after its list and its read were refused', async () => {
  const found = { header, kvs: [kv] };
  const script = { Range: inOrder(corrupt, found, corrupt, found), Watch: () => noResponse };
  expect(await firstOutput(script, ['elect', '--listen', 'job'])).toContain('job/1');
});

test('lease keep-alive continues if the header for its output is refused', async () => {
  const script = { LeaseKeepAlive: () => lease, LeaseTimeToLive: inOrder(corrupt, lease) };
  expect(await firstOutput(script, ['lease', 'keep-alive', '1', '-w', 'json'])).toContain('"TTL":2');
});

test('watch is created again after "too many watchers"', async () => {
  const rejected = { header, created: true, canceled: true, cancel_reason: 'etcdserver: too many watchers' };
  const script = { Watch: inOrder(rejected, { header, events: [{ kv }] }) };
  expect(await firstOutput(script, ['watch', 'job/1'])).toContain('PUT');
});
