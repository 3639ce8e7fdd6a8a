/** The table from revisions to times, against the true times of a simulated history. */
import { expect, test } from 'vitest';
import { Prng } from '../../../../src/base/prng.ts';
import { RevisionTimes } from '../../../../src/server/api/lock/revision-times.ts';

const dayMs = 86_400_000;

test('after a year of writes, the table is small, and bounds each revision to 2 % of its age', () => {
  const times = new RevisionTimes();
  // A revision is committed each millisecond. The older samples are only as close as the thinning needs.
  const endMs = 365 * dayMs;
  for (let nowMs = 0; nowMs < endMs; nowMs += Math.max(1_000, Math.floor((endMs - nowMs) / 200))) {
    times.add([{ revision: nowMs, reachedMs: nowMs, currentMs: nowMs }], nowMs);
  }
  expect(times.samples.length).toBeLessThan(1_500);
  for (let ageMs = 2_000; ageMs < endMs; ageMs = Math.floor(ageMs * 1.1)) {
    const revision = endMs - ageMs;
    const [afterMs, byMs] = [times.committedAfterMs(revision), times.committedByMs(revision)];
    expect([afterMs < revision, revision <= byMs, byMs - afterMs <= 1_000 + 0.02 * ageMs]).toEqual([true, true, true]);
  }
});

test.each([1n, 2n, 3n])('late, repeated and unordered samples never give a wrong bound (seed %i)', (seed) => {
  const random = new Prng(seed);
  const commits = [{ revision: 1, atMs: 0 }];
  for (let i = 0; i < 200; i++) {
    const { revision, atMs } = commits.at(-1);
    commits.push({ revision: revision + random.pick([1, 1, 1, 1e9]), atMs: atMs + random.pick([1, 500, 60_000]) });
  }
  const times = new RevisionTimes();
  for (let i = 0; i < 400; i++) {
    const index = random.between(0, commits.length - 2);
    const { revision, atMs } = commits[index];
    const currentMs = commits[index + 1].atMs - random.pick([1, 2_000, Number.POSITIVE_INFINITY]);
    times.add([{ revision, reachedMs: atMs + random.pick([0, 900, 300_000]), currentMs }], commits.at(-1).atMs);
  }
  const isWrong = ({ revision, atMs }) =>
    times.committedAfterMs(revision) >= atMs || times.committedByMs(revision) < atMs;
  expect(commits.filter(isWrong)).toEqual([]);
});
