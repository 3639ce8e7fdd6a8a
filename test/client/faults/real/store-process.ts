/**
 * An external fenced store. It reads lines of `lock token time` and rejects a token smaller than one it has seen for
 * that lock. It prints its port at startup, and its totals when its standard input closes.
 */
import { createServer } from 'node:net';
import { createInterface } from 'node:readline';

export interface StoreReport {
  readonly port?: number;
  readonly accepted?: number;
  readonly turnedAway?: number;
  /** Tokens accepted, in order, by lock. */
  readonly tokens?: Readonly<Record<string, readonly string[]>>;
}

const newest = new Map<string, bigint>();
const tokens: Record<string, string[]> = {};
let accepted = 0;
let turnedAway = 0;
const print = (report: StoreReport): void => void process.stdout.write(`${JSON.stringify(report)}\n`);

const server = createServer((socket) => {
  socket.on('error', () => {});
  createInterface({ input: socket }).on('line', (line) => {
    const [lock = '', token = '0'] = line.split(' ');
    const before = newest.get(lock) ?? 0n;
    if (BigInt(token) < before) {
      turnedAway++;
      return;
    }
    accepted++;
    if (BigInt(token) === before) return;
    newest.set(lock, BigInt(token));
    tokens[lock] ??= [];
    tokens[lock].push(token);
  });
});
server.listen(0, '127.0.0.1', () => {
  const address = server.address();
  print({ port: typeof address === 'object' && address !== null ? address.port : 0 });
});
process.stdin.resume().on('end', () => {
  print({ accepted, turnedAway, tokens });
  process.exit(0);
});
