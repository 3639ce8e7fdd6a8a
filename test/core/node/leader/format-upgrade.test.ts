/** Tests when the leader upgrades the data format. */
import { expect, test } from 'vitest';
import { extrasDataFormat } from '../../../../src/base/data-format.ts';
import { NodeHarness } from '../harness.ts';

const format = (harness: NodeHarness): number => harness.node.machine.scalars.get('format');

test('a new cluster is upgraded once, when all members are connected and support the format', () => {
  const harness = new NodeHarness({ isNew: true }).lead().ack();
  harness.formats.set(2n, extrasDataFormat);
  harness.tick(10).ack();
  expect(format(harness)).toBe(0);
  harness.formats.set(3n, extrasDataFormat - 1);
  harness.tick(10).ack();
  expect(format(harness)).toBe(0);
  harness.formats.set(3n, extrasDataFormat);
  harness.tick(10).ack();
  expect(format(harness)).toBe(extrasDataFormat);
  const { lastIndex } = harness.node.raft;
  harness.tick(10).ack();
  expect(harness.node.raft.lastIndex).toBe(lastIndex);
});

test('an existing cluster is not upgraded, so that its members can be downgraded', () => {
  const harness = new NodeHarness().lead().ack();
  harness.formats.set(2n, extrasDataFormat).set(3n, extrasDataFormat);
  harness.tick(10).ack();
  expect(format(harness)).toBe(0);
});
