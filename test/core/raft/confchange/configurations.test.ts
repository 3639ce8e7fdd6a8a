import { expect, test } from 'vitest';
import { Configurations } from '../../../../src/core/raft/confchange/configurations.ts';
import type { Entry } from '../../../../src/core/raft/entry.ts';
import { entry, membership, voters } from '../support/harness.ts';

const change = (index: number, count: number): Entry => ({
  ...entry(index, 1),
  kind: 'configuration',
  payload: membership(count).payload,
});

test('R10: the latest appended configuration is active until its entry is truncated', () => {
  const configurations = new Configurations(voters(3), 0, [change(1, 3), entry(2, 1), change(3, 5)]);
  expect(configurations.latest).toEqual(voters(5));
  configurations.truncateFrom(3);
  expect(configurations.latest).toEqual(voters(3));
  configurations.append([change(3, 4), change(4, 5)]);
  configurations.compact(3);
  configurations.truncateFrom(4);
  expect(configurations.latest).toEqual(voters(4));
});

test('a snapshot restores its configuration, and retained entries apply on top', () => {
  expect(new Configurations(voters(3), 7, [entry(8, 2)]).latest).toEqual(voters(3));
  expect(new Configurations(voters(3), 9, [change(10, 5)]).latest).toEqual(voters(5));
});
