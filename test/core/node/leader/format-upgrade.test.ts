/** Tests when the leader upgrades the data format. */
import { expect, test } from 'vitest';
import { extrasDataFormat } from '../../../../src/base/data-format.ts';
import { NodeHarness } from '../harness.ts';

test('a leader upgrades an old state once, although a member is absent', () => {
  const harness = new NodeHarness({}, false, { stateFormat: 0 }).lead().ack();
  harness.tick(10).ack();
  expect(harness.node.machine.scalars.get('format')).toBe(extrasDataFormat);
  const { lastIndex } = harness.node.raft;
  harness.tick(10).ack();
  expect(harness.node.raft.lastIndex).toBe(lastIndex);
});
