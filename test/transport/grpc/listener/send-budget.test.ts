/** Tests the per-connection and total limits on unsent bytes. */
import { expect, test } from 'vitest';
import { type BudgetedConnection, SendBudget } from '../../../../src/transport/grpc/listener/send-budget.ts';

class FakeConnection implements BudgetedConnection {
  estimatedBytes = 0;
  bytes = 0;
  exactCounts = 0;
  destroyed = false;

  bufferedBytes(): number {
    this.exactCounts++;
    return this.bytes;
  }
  destroy(): void {
    this.destroyed = true;
    this.bytes = 0;
  }
}

const setUp = (perConnectionBytesMax: number, bytesMax: number, count: number): [SendBudget, FakeConnection[]] => {
  const budget = new SendBudget({ perConnectionBytesMax, bytesMax });
  const connections = Array.from({ length: count }, () => new FakeConnection());
  for (const connection of connections) budget.add(connection);
  return [budget, connections];
};
/** Buffers `bytes` on the connection if the budget accepts them. */
const buffer = (budget: SendBudget, connection: FakeConnection, bytes: number): boolean => {
  const accepted = budget.tryReserve(connection, bytes);
  if (accepted) connection.bytes += bytes;
  return accepted;
};

test('a connection is rejected at its limit, and accepted again once it reads', () => {
  const [budget, [connection]] = setUp(100, 1_000, 1) as [SendBudget, [FakeConnection]];
  expect([40, 40, 40, 20, 1].map((bytes) => buffer(budget, connection, bytes))).toEqual([
    true,
    true,
    false,
    true,
    false,
  ]);
  connection.bytes = 50;
  expect(buffer(budget, connection, 50)).toBe(true);
  expect(buffer(budget, connection, 1)).toBe(false);
});

test('a single response may be of any size', () => {
  const [budget, [connection]] = setUp(100, 1_000, 1) as [SendBudget, [FakeConnection]];
  expect(buffer(budget, connection, 5_000)).toBe(true);
  expect(connection.destroyed).toBe(false);
  const [other, [reader]] = setUp(100, 10_000, 1) as [SendBudget, [FakeConnection]];
  expect(buffer(other, reader, 5_000)).toBe(true);
  expect(buffer(other, reader, 1)).toBe(false);
  reader.bytes = 0;
  expect(buffer(other, reader, 5_000)).toBe(true);
});

test('exceeding the total destroys only the connection with the largest buffer', () => {
  const [budget, connections] = setUp(400, 1_000, 4);
  const [hog, second, small, reader] = connections as [FakeConnection, FakeConnection, FakeConnection, FakeConnection];
  buffer(budget, hog, 400);
  buffer(budget, second, 390);
  buffer(budget, small, 10);
  for (let i = 0; i < 10; i++) {
    expect(buffer(budget, reader, 100)).toBe(true);
    reader.bytes = 0;
  }
  expect(connections.map(({ destroyed }) => destroyed)).toEqual([false, false, false, false]);
  expect(buffer(budget, reader, 300)).toBe(true);
  expect(connections.map(({ destroyed }) => destroyed)).toEqual([true, false, false, false]);
});

test('exact counts are rare while the estimates stay below the limits', () => {
  const [budget, [connection]] = setUp(1_000_000, 10_000_000, 1) as [SendBudget, [FakeConnection]];
  for (let i = 0; i < 100_000; i++) budget.tryReserve(connection, 100);
  expect(connection.exactCounts).toBeLessThan(15);
});
