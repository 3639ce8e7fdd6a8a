/** Tests when the leader upgrades the data format. */
import { expect, test } from 'vitest';
import { extrasDataFormat } from '../../../src/base/data-format.ts';
import { NodeHarness } from '../harness.ts';

const format = (node: NodeHarness): number => node.node.machine.scalars.get('format');

test('a new cluster is upgraded once, when all members are connected and support the format', () => {
  const node = new NodeHarness({ isNew: true }).lead().ack();
  node.formats.set(2n, extrasDataFormat);
  node.tick(10).ack();
  expect(format(node)).toBe(0);
  node.formats.set(3n, extrasDataFormat - 1);
  node.tick(10).ack();
  expect(format(node)).toBe(0);
  node.formats.set(3n, extrasDataFormat);
  node.tick(10).ack();
  expect(format(node)).toBe(extrasDataFormat);
  const { lastIndex } = node.node.raft;
  node.tick(10).ack();
  expect(node.node.raft.lastIndex).toBe(lastIndex);
});

test('an existing cluster is not upgraded, so that its members can be downgraded', () => {
  const node = new NodeHarness().lead().ack();
  node.formats.set(2n, extrasDataFormat).set(3n, extrasDataFormat);
  node.tick(10).ack();
  expect(format(node)).toBe(0);
});
