/** V6: the fair queue in simulated time, in front of a server that works in batches. */
import { setImmediate as nextIteration } from 'node:timers/promises';
import { expect, test } from 'vitest';
import { FairQueue, Flow } from '../../../../src/server/api/admission/fair-queue.ts';

class Server {
  nowMs = 0;
  busyMs = 0;
  isApplying = false;
  inFlight = [];
  timedOut = 0;
  timer;
  queue = new FairQueue({
    clock: {
      nowMs: () => this.nowMs,
      busyMs: () => this.busyMs,
      every: (ms, step) => {
        this.timer = { ms, step };
        return { cancel: () => (this.timer = undefined) };
      },
    },
    window: { minUs: 500, initialUs: 5_000, maxUs: 50_000 },
    stallTimeoutMs: 7_000,
    isApplying: () => this.isApplying,
  });

  submit(name, count, costUs, flow = new Flow()) {
    for (let index = 0; index < count; index++) {
      this.queue.submit(flow, costUs, {
        start: (permit) => this.inFlight.push({ name, index, permit }),
        timedOut: () => this.timedOut++,
      });
    }
  }

  /** Each round completes all tasks in flight. Returns the tasks by round. */
  async run(rounds, { taskMs = 0, diskMs = 1 } = {}) {
    const batches = [];
    while (batches.length < rounds) {
      for (let n = 0; n < 12; n++) await nextIteration();
      const batch = this.inFlight.splice(0);
      this.busyMs += batch.length * taskMs;
      this.nowMs += batch.length * taskMs + diskMs;
      for (const { permit } of batch) permit.release('succeeded');
      batches.push(batch);
    }
    return batches;
  }

  wait(ms) {
    for (const endMs = this.nowMs + ms; this.timer !== undefined && this.nowMs < endMs; this.timer.step()) {
      this.nowMs += this.timer.ms;
    }
  }
}

const costOf = (batches, name) =>
  batches.flat().reduce((sum, task) => sum + (task.name === name ? task.permit.costUs : 0), 0);

test.each([0.2, 1, 5])('tasks that take %d ms converge to about 50 ms of work in flight', async (taskMs) => {
  const server = new Server();
  server.submit('flood', 10_000, 100);
  for (const batch of (await server.run(30, { taskMs })).slice(15)) {
    expect(batch.length * taskMs).toBeGreaterThan(20);
    expect(batch.length * taskMs).toBeLessThan(75);
  }
});

test('the window grows to its maximum with a slow disk, and starts small again after a pause', async () => {
  const server = new Server();
  server.submit('import', 5_000, 100);
  const batches = await server.run(30, { taskMs: 0.01, diskMs: 500 });
  expect(Math.max(...batches.map(({ length }) => length))).toBeGreaterThanOrEqual(500);
  expect(batches.flat().map(({ index }) => index)).toEqual([...Array(5_000).keys()]);
  server.submit('next', 5_000, 100);
  expect((await server.run(1))[0].length).toBe(60);
});

test('connections get equal cost, whatever the number and size of their tasks', async () => {
  const server = new Server();
  server.submit('large', 1_000, 3_000);
  server.submit('small', 10_000, 100);
  const batches = await server.run(20);
  expect(costOf(batches, 'large') / costOf(batches, 'small')).toBeCloseTo(1, 1);
});

test('a user gains nothing from more connections', async () => {
  const [server, user] = [new Server(), {}];
  for (let n = 0; n < 20; n++) server.submit('many', 500, 200, new Flow(user));
  server.submit('one', 5_000, 200);
  const batches = await server.run(25);
  expect(costOf(batches, 'many') / costOf(batches, 'one')).toBeCloseTo(1, 1);
});

test('a small task starts at once beside a flood of the same user', () => {
  const [server, user] = [new Server(), {}];
  for (let n = 0; n < 100; n++) server.submit('flood', 20, 20, new Flow(user));
  server.submit('light', 1, 20, new Flow(user));
  expect(server.queue.waitingCount).toBeGreaterThan(1_000);
  expect(server.inFlight.at(-1).name).toBe('light');
});

test('a connection makes progress while another one occupies the window indefinitely', async () => {
  const server = new Server();
  server.submit('stuck', 100, 100);
  server.inFlight = [];
  server.submit('other', 20, 100);
  expect(costOf(await server.run(4), 'other')).toBe(2_000);
});

test('V3: queued tasks time out together, and only if nothing succeeds or is being applied', async () => {
  const server = new Server();
  server.submit('flood', 1_000, 1_000);
  server.wait(6_000);
  const [finished] = await server.run(1);
  server.wait(6_000);
  server.isApplying = true;
  server.wait(20_000);
  expect(server.timedOut).toBe(0);
  server.isApplying = false;
  server.wait(8_000);
  expect([server.timedOut, server.queue.waitingCount, server.timer]).toEqual([1_000 - finished.length, 0, undefined]);
});
