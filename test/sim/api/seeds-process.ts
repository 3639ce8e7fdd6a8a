/**
 * A worker process that prints one JSON line for each seed, and stops at the first failure. Arguments: first seed,
 * number of seeds, stride, and `http` if every seed is to have HTTP locks.
 */
import { runApiSeed } from './seed-result.ts';

const [first = '1', count, stride = '1', ...switches] = process.argv.slice(2);

for (let i = 0n; i < Number(count); i++) {
  const result = await runApiSeed(
    BigInt(first) + i * BigInt(stride),
    undefined,
    switches.includes('http') || undefined,
  );
  process.stdout.write(`${JSON.stringify(result)}\n`);
  if (result.type === 'failed') break;
}
