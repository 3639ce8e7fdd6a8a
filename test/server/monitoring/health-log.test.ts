/** The log lines about disk and link problems. */
import { expect, test } from 'vitest';
import { HealthLog } from '../../../src/server/monitoring/health-log.ts';

test('a problem is logged after a second, every minute and at its end, and a short one is not', () => {
  const lines = [];
  let nowMs = 0;
  const record =
    (level) =>
    (_text, { name, problem }) =>
      lines.push(`${nowMs} ${level} ${name} ${problem}`);
  const problems = () => [
    ...(nowMs <= 70_000 ? [{ member: 2n, kind: 'hung_disk' }] : []),
    ...(nowMs <= 500 ? [{ member: 2n, kind: 'unreachable' }] : []),
  ];
  const member = { isPublished: true, problems, members: () => [{ id: 2n, name: 'n2' }] };
  const log = new HealthLog({ warn: record('warn'), info: record('info') }, member);
  for (; nowMs < 200_000; nowMs += 100) log.update(nowMs);
  expect(lines).toEqual(['1000 warn n2 hung_disk', '61000 warn n2 hung_disk', '75000 info n2 hung_disk']);
});
