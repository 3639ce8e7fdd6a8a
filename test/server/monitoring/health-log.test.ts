/** The log lines about disk and link problems. */
import { expect, test } from 'vitest';
import { HealthLog } from '../../../src/server/monitoring/health-log.ts';

test('a problem is logged after a second, after a minute and at its end, and a short one is not', () => {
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
  const member = { isReady: true, problems, members: () => [{ id: 2n, name: 'n2' }] };
  const log = new HealthLog({ warn: record('warn'), info: record('info') }, member, () => true);
  for (; nowMs < 200_000; nowMs += 100) log.update(nowMs);
  expect(lines).toEqual(['1000 warn n2 hung_disk', '61000 warn n2 hung_disk', '75000 info n2 hung_disk']);
});

test('a stopped member causes a warning only after a minute, then less and less often, and is named by its ID if need be', () => {
  const lines = [];
  let seconds = 0;
  const record =
    (level) =>
    (_text, { name }) =>
      lines.push(`${seconds} ${level} ${name}`);
  const problems = () => [{ member: 0xabn, kind: seconds < 500 ? 'unreachable' : 'one_way_link' }];
  const log = new HealthLog(
    { warn: record('warn'), info: record('info') },
    { isReady: true, problems, members: () => [] },
    () => false,
  );
  for (; seconds < 504; seconds++) log.update(1_000 * seconds);
  expect(lines).toEqual(['1 info ab', '61 warn ab', '181 warn ab', '421 warn ab']);
});
