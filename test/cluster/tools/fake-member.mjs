/**
 * A fake member for tests of `npm start`. Accepts the same flags, serves /readyz and /metrics, reports n1 as the
 * leader, and misbehaves as FAKE_MEMBER specifies. It is plain JavaScript so that it starts quickly.
 */
import { existsSync, mkdirSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { join } from 'node:path';

const { onShutdownRequest } = await import(new URL('../../../dist/platform/shutdown.js', import.meta.url));

const flags = Object.fromEntries(process.argv.slice(2).map((word) => word.replace(/^--/, '').split(/=(.*)/s)));
const number = Number(flags.name.slice(1));
const mode = process.env.FAKE_MEMBER ?? '';
const again = existsSync(flags['data-dir']);
mkdirSync(flags['data-dir'], { recursive: true });
writeFileSync(join(flags['data-dir'], 'pid'), String(process.pid));
console.error(`member ${flags.name} ${again ? 'finds its data' : 'starts fresh'}`);
if (mode === 'die' && number === 2) {
  console.error('{"level":"error","ts":"2027-01-04T00:00:00Z","caller":"disk","file":"wal","msg":"the disk failed"}');
  console.error('something is wrong');
  process.exit(3);
}
onShutdownRequest(() => (mode === 'stubborn' ? console.error('no') : process.exit(0)));

createServer((request, response) => {
  response.end(request.url === '/metrics' ? `etcd_server_is_leader ${number === 1 ? 1 : 0}\n` : 'ok\n');
}).listen(Number(flags['listen-client-urls'].split(':').at(-1)), '127.0.0.1');
