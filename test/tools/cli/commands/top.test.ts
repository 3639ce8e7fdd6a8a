/** Tests the screen of `leasectl top`, and its refresh loop against a running member. */
import { afterAll, beforeAll, expect, test } from 'vitest';
import { leasectl } from '../../../../src/tools/cli/leasectl.ts';
import { createStyle } from '../../../../src/tools/cli/output/style.ts';
import { type ClusterSample, renderScreen } from '../../../../src/tools/cli/output/top-screen.ts';
import { startLeasehold } from '../../../real-clients/targets.ts';
import type { Target } from '../../../support/etcd-cluster.ts';
import { runLeasectl } from '../run-leasectl.ts';

const plain = createStyle(false);
const wide = { columns: 200, rows: 50 };

function report(overrides: object = {}): ClusterSample['members'][number]['report'] {
  const totals = {
    renewals: 0n,
    expiries: 0n,
    expiryLagMs: 0n,
    roundTrips: [],
    lines: [],
    errors: [],
    upMs: 0n,
    frozenLeftMs: 0n,
    soonest: [],
    history: [],
    problems: [],
    longestPauseMs: 0n,
    heaviestClients: [],
  };
  const log = { leader: 1n, term: 7n, commitIndex: 1_234n, appliedIndex: 1_234n, sizeBytes: 4_100n };
  return { release: '0.2.0', ...log, ...totals, ...overrides };
}

function member(
  id: bigint,
  name: string,
  memberReport: ClusterSample['members'][number]['report'],
  isLearner = false,
): ClusterSample['members'][number] {
  return { id, name, clientUrls: [], isLearner, report: memberReport };
}

function sampleAt(
  atMs: number,
  members: ClusterSample['members'],
  leases: ClusterSample['soonest']['leases'] = [],
): ClusterSample {
  return { atMs, members, soonest: { header: null, leases, count: 1_000_000n, exact: true } };
}

test('shows members with roles, rates and round trips, and leases with remaining TTLs', () => {
  const roundTrips = [{ member: 2n, microseconds: 1_250n }];
  const before = sampleAt(1_000, [member(1n, 'n1', report()), member(2n, 'n2', report({ renewals: 9_000n }))]);
  const first = report({ roundTrips, renewals: 3_000n, expiries: 20n, expiryLagMs: 240n });
  const now = sampleAt(
    3_000,
    [
      member(1n, 'n1', first),
      member(2n, 'n2', report({ renewals: 5n })),
      member(3n, '', null),
      member(4n, 'n4', report(), true),
    ],
    [
      { id: -1n, ttlMs: 2_600n, grantedTtlMs: 10_000n, keys: [Buffer.from('a\u001b[2J')], keyCount: 1_001n },
      { id: 255n, ttlMs: -3n, grantedTtlMs: 60_000n, keys: [], keyCount: 0n },
    ],
  );
  expect(renderScreen(now, before, wide, plain)).toEqual([
    '4 members, 1 unreachable · term 7 · 1,000,000 leases',
    '',
    'MEMBER  ROLE         RELEASE  APPLIED    SIZE  ROUND TRIP  RENEWED/s  EXPIRED/s  EXPIRY LAG',
    'n1      leader         0.2.0    1,234  4.1 kB           -      1,500         10  12 ms',
    'n2      follower       0.2.0    1,234  4.1 kB      1.3 ms          -          0  -',
    '3       unreachable',
    'n4      learner        0.2.0    1,234  4.1 kB           -          -          -  -',
    '',
    'EXPIRES              TTL   LEASE             KEYS',
    '2.6 s    ███░░░░░░░  10 s  ffffffffffffffff  a\\x1b[2J  and 1,000 more',
    'due      ░░░░░░░░░░  60 s  ff                -',
  ]);
});

test('fits a small terminal without wrapping', () => {
  const lease = { ttlMs: 1_000n, grantedTtlMs: 5_000n, keys: [Buffer.from('k'.repeat(300))], keyCount: 1n };
  const leases = Array.from({ length: 100 }, (_, id) => ({ id: BigInt(id), ...lease }));
  const lines = renderScreen(
    sampleAt(0, [member(1n, 'n1', report())], leases),
    undefined,
    { columns: 40, rows: 12 },
    plain,
  );
  expect(lines.length).toBeLessThanOrEqual(12);
  expect(Math.max(...lines.map((line) => line.length))).toBe(40);
});

let target: Target;
beforeAll(async () => {
  target = await startLeasehold({ members: 1 });
});
afterAll(() => target.stop());

test('prints once to a pipe; on a terminal, refreshes until interrupted and restores the screen', async () => {
  const endpointFlags = ['--endpoints', target.endpoints[0] ?? ''];
  await runLeasectl([...endpointFlags, 'lease', 'grant', '500']);
  const page = await runLeasectl([...endpointFlags, 'top', '--interval=100ms']);
  expect(page.code).toBe(0);
  expect(Buffer.from(page.out, 'latin1').toString()).toMatch(
    /^1 member · term \d+ · 1 lease\n\nMEMBER [^\n]*\nn1 +leader +\d+\.\d+\.\d+ /,
  );
  const json = JSON.parse((await runLeasectl([...endpointFlags, 'top', '-w', 'json'])).out) as {
    soonest: { leases: unknown[] };
  };
  expect(json.soonest.leases).toHaveLength(1);
  const stop = new AbortController();
  let drawn = '';
  const code = await leasectl([...endpointFlags, 'top', '--interval=50ms'], {
    env: {},
    sink: {
      out: (text) => {
        drawn += text;
        if (drawn.split('1 member').length > 4) stop.abort();
      },
      err: (text) => expect(text).toBe(''),
    },
    interrupted: stop.signal,
    input: async () => new Uint8Array(),
    screenSize: () => ({ columns: 80, rows: 24 }),
  });
  expect(code).toBe(0);
  expect(drawn.startsWith('\u001b[?1049h')).toBe(true);
  expect(drawn.endsWith('\u001b[?1049l')).toBe(true);
});
