/**
 * Sends the same random valid and invalid requests to etcd 3.7 and leasehold. The responses must be equal, except as
 * listed in docs/reference/etcd-differences.md. `scripts/compat/requests.ts` runs longer comparisons. Configured by
 * REQUESTS, SEED and MEMBERS.
 * @module-tag slow
 */
import { expect, test } from 'vitest';
import { compareRequests } from '../../../../scripts/compat/requests.ts';

const seed = Number(process.env['SEED'] ?? 20_261_125);
const count = Number(process.env['REQUESTS'] ?? 2_000);
const members = Number(process.env['MEMBERS'] ?? 1);
const print = (line: string): void => void process.stdout.write(`${line}\n`);

const title = `${count} random requests get the same responses as from etcd`;
test(title, { tags: ['etcd'], timeout: 60_000 + count * 60 }, async () => {
  const { sent, rejected, kinds, differences } = await compareRequests({
    count,
    seed,
    members,
    differencesMax: 0,
    print,
  });
  const list = [...kinds].sort(([, a], [, b]) => b - a).map(([kind, times]) => `${kind} ${times}`);
  print(`compared with etcd: ${sent} requests to ${members} member(s), ${rejected} rejected by both, seed ${seed}:`);
  print(list.join(', '));
  expect(differences).toEqual([]);
  expect(rejected).toBeGreaterThan(sent / 20);
});
