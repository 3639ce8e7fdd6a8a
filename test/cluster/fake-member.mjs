/**
 * Stands in for a member in tests of `npm start`: takes the same flags, answers /readyz and /metrics, calls n1 the leader, and misbehaves
 * as the variable FAKE_MEMBER says. Plain JavaScript, so that it starts at once.
 */
import { existsSync, mkdirSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { join } from 'node:path';

const { onShutdownRequest } = await import(new URL('../../dist/platform/shutdown.js', import.meta.url));

const flags = Object.fromEntries(process.argv.slice(2).map((word) => word.replace(/^--/, '').split(/=(.*)/s)));
const number = Number(flags.name.slice(1));
const mode = process.env.FAKE_MEMBER ?? '';
const again = existsSync(flags['data-dir']);
mkdirSync(flags['data-dir'], { recursive: true });
writeFileSync(join(flags['data-dir'], 'pid'), String(process.pid));
console.error(`member ${flags.name} ${again ? 'finds its data' : 'starts fresh'}`);
if (mode === 'die' && number === 2) {
  console.error('something is wrong');
  process.exit(3);
}
onShutdownRequest(() => (mode === 'stubborn' ? console.error('no') : process.exit(0)));

createServer((request, answer) => {
  answer.end(request.url === '/metrics' ? `etcd_server_is_leader ${number === 1 ? 1 : 0}\n` : 'ok\n');
}).listen(Number(flags['listen-client-urls'].split(':').at(-1)), '127.0.0.1');
