import { Counter, Histogram, Registry } from 'prom-client';
import { expect, test } from 'vitest';
import { MetricRegistry } from '../../../src/server/metrics/collectors.ts';

const bounds = [0.5, 1, 2.5];
const observed = [0.1, 0.5, 0.50001, 2.5, 7];

/** prom-client puts the `le` label first, and etcd puts it last. */
const boundLast = (page: string): string => page.replace(/\{(le="[^"]+"),([^}]+)\}/g, '{$2,$1}');

test('the output matches prom-client’s, except for the position of the le label', async () => {
  const [ours, theirs] = [new MetricRegistry(), new Registry()];
  const plain = ours.counter('a_total', 'A.');
  const labelled = ours.counterVec('b_total', 'B.');
  const x = labelled.series({ kind: 'x', code: '1' });
  labelled.series({ kind: 'y', code: '2' });
  const single = ours.histogram('c', 'C.', bounds);
  ours.histogram('d', 'D.', bounds);
  const several = ours.histogramVec('e', 'E.', bounds);
  const first = several.series({ kind: 'x' });
  several.series({ kind: 'never observed' });

  const registers = [theirs];
  const a = new Counter({ name: 'a_total', help: 'A.', registers });
  const b = new Counter({ name: 'b_total', help: 'B.', labelNames: ['kind', 'code'], registers });
  const c = new Histogram({ name: 'c', help: 'C.', buckets: bounds, registers });
  new Histogram({ name: 'd', help: 'D.', buckets: bounds, registers });
  const e = new Histogram({ name: 'e', help: 'E.', labelNames: ['kind'], buckets: bounds, registers });

  plain.add(3);
  x.add(1);
  labelled.series({ kind: 'x', code: '1' }).add(41);
  a.inc(3);
  b.inc({ kind: 'x', code: '1' }, 42);
  b.inc({ kind: 'y', code: '2' }, 0);
  for (const value of [...observed, ...observed.toReversed()]) {
    single.observe(value);
    first.observe(value);
    c.observe(value);
    e.observe({ kind: 'x' }, value);
  }
  expect(await ours.metrics()).toBe(boundLast(await theirs.metrics()));
  // A second scrape starts from the same counts.
  expect(await ours.metrics()).toBe(boundLast(await theirs.metrics()));
});
