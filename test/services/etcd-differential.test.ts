/**
 * The same random requests, valid and invalid, to etcd 3.7 and to a member of ours: equal answers, but for the differences that
 * docs/reference/etcd-differences.md lists. `scripts/compat/requests.ts` has more of them. By environment: REQUESTS, SEED, and MEMBERS for a cluster whose
 * members are asked in turn.
 * @module-tag slow
 */
import { expect, test } from 'vitest';
import { compareRequests } from '../../scripts/compat/requests.ts';

const seed = Number(process.env['SEED'] ?? 20_261_125);
const count = Number(process.env['REQUESTS'] ?? 2_000);
const members = Number(process.env['MEMBERS'] ?? 1);
const tell = (line: string): void => void process.stdout.write(`${line}\n`);

const title = `${count} random requests: answers equal those of etcd`;
test(title, { tags: ['etcd'], timeout: 60_000 + count * 60 }, async () => {
  const { asked, refused, kinds, differences } = await compareRequests({
    count,
    seed,
    members,
    differencesMax: 0,
    tell,
  });
  const list = [...kinds].sort(([, a], [, b]) => b - a).map(([kind, times]) => `${kind} ${times}`);
  tell(`compared with etcd: ${asked} requests to ${members} member(s), ${refused} refused alike, seed ${seed}:`);
  tell(list.join(', '));
  expect(differences).toEqual([]);
  expect(refused).toBeGreaterThan(asked / 20);
});
