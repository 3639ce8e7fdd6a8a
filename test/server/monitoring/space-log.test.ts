/** The log messages when writes are rejected for lack of space, and when they are accepted again. */
import { expect, test } from 'vitest';
import { SpaceLog } from '../../../src/server/monitoring/space-log.ts';

test('each change of the cause is logged once, with a remedy', () => {
  const spaceLog = new SpaceLog();
  const causes = [undefined, 'quota', 'quota', 'shortage', 'limit', 'alarm', undefined, undefined];
  expect(causes.flatMap((cause) => spaceLog.update({ cause, limitsHistory: true, revision: 9 })?.text ?? [])).toEqual([
    expect.stringContaining('its quota; delete unneeded keys, or raise'),
    expect.stringContaining('no majority'),
    expect.stringContaining('the maximum size for a member'),
    expect.stringContaining('leasectl alarm disarm'),
    'accepting puts and grants again',
  ]);
});

test('without automatic compaction, the remedy names the revision to compact', () => {
  const line = new SpaceLog().update({ cause: 'quota', limitsHistory: false, revision: 123 });
  expect(line.text).toContain('leasectl compaction --physical 123');
});
