/** Tests how `npm run compat` compares and reports its results. */
import { expect, test } from 'vitest';
import { parseGoTestOutput } from '../../scripts/compat/go-tests.ts';
import { countNewFailures, formatResults } from '../../scripts/compat/table.ts';
import { compareChecks } from '../../scripts/compat/verdict.ts';

const gaps = [{ client: /^one$/, check: /^users/, reason: 'there are no users' }];

test('a check that passes on etcd must pass on leasehold with the same result', () => {
  const etcd = [
    { name: 'put', observed: 'a; b' },
    { name: 'get' },
    { name: 'lock', failed: 'late' },
    { name: 'users' },
    { name: 'last' },
  ];
  const ours = [
    { name: 'put', observed: 'a; c' },
    { name: 'get' },
    { name: 'lock', failed: 'late' },
    { name: 'users', failed: 'none' },
  ];
  const { failures, ...sides } = compareChecks('one', ours, etcd, gaps);
  expect(sides).toEqual({ ours: { passed: 1, of: 5 }, etcd: { passed: 4, of: 5 } });
  expect(failures).toEqual([
    { check: 'put', why: 'c | etcd: b' },
    { check: 'users', why: 'none', known: 'there are no users' },
    { check: 'last', why: 'was not reached' },
  ]);
  expect(compareChecks('other', ours, etcd, gaps).failures[1]).toEqual({ check: 'users', why: 'none' });
});

test('a client that crashes only on leasehold counts as a failure', () => {
  const broken = { name: 'runs to its end', failed: 'it ended with 2' };
  const { failures } = compareChecks('one', [{ name: 'put' }, broken], [{ name: 'put' }], gaps);
  expect(failures).toEqual([{ check: 'runs to its end', why: 'it ended with 2' }]);
});

test.each([
  ['reports no check', []],
  ['fails every check', [{ name: 'put', failed: 'no such module' }]],
  ['crashes after its first check', [{ name: 'put' }, { name: 'runs to its end', failed: 'it ended with 2' }]],
])('a client that %s on both servers counts as a failure', (_, checks) => {
  expect(compareChecks('one', checks, checks, gaps).failures).toHaveLength(1);
});

test('prints every format; known gaps and skipped clients do not fail the run', () => {
  const about = { version: '1.0', what: 'puts' };
  const known = compareChecks('one', [{ name: 'users', failed: 'x' }], [{ name: 'users' }], gaps);
  const failing = compareChecks('two', [{ name: 'put', failed: 'a|b' }], [{ name: 'put' }], gaps);
  const results = [
    { client: 'one', ...about, verdict: known, outputs: '/kept' },
    { client: 'none', ...about, skipped: 'no cargo' },
  ];
  expect(countNewFailures(results)).toBe(0);
  const all = [...results, { client: 'two', ...about, verdict: failing, outputs: '/kept' }];
  expect(countNewFailures(all)).toBe(1);
  expect(formatResults(all, 'simple')).toBe(
    [
      'client  version  what it did  leasehold  etcd',
      'one     1.0      puts         0 of 1     1 of 1',
      'none    1.0      puts         skipped',
      'two     1.0      puts         0 of 1     1 of 1',
      'known gap in one: 1 fail because there are no users',
      'skipped none: no cargo',
      'FAIL two: put: a|b (outputs: /kept)',
      '',
    ].join('\n'),
  );
  expect(formatResults(all, 'markdown')).toContain('| two | 1.0 | puts | 0 of 1 | 1 of 1 |\n\n- known gap in one');
  expect(
    formatResults(all, 'json')
      .trim()
      .split('\n')
      .map((line) => JSON.parse(line).client),
  ).toEqual(['one', 'none', 'two']);
});

test('reports Go subtests with their first failed assertion', () => {
  const out = [
    '=== RUN   TestPut',
    '=== RUN   TestPut/NoTLS',
    '    put_test.go:7: ',
    '        \tError:      \tNot equal',
    '=== RUN   TestPut/Other',
    '--- FAIL: TestPut (0.10s)',
    '    --- FAIL: TestPut/NoTLS (0.05s)',
    '    --- PASS: TestPut/Other (0.05s)',
    '=== RUN   TestSkipped',
    '--- SKIP: TestSkipped (0.00s)',
    'FAIL',
  ].join('\n');
  expect(parseGoTestOutput(out)).toEqual([
    { name: 'TestPut/NoTLS', failed: 'Error: Not equal' },
    { name: 'TestPut/Other' },
  ]);
});
