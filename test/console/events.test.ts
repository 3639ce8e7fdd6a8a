/** Tests how the console derives events and rates from the members' logs and counters. */
import { expect, test } from 'vitest';
import type { ClusterStatus, Report } from '../../src/console/api.ts';
import { mergeEvents } from '../../src/console/events.ts';
import { RateHistory } from '../../src/console/rates.ts';

const status = (reports: Readonly<Record<string, Report | undefined>>): ClusterStatus => ({
  header: { member_id: '1' },
  members: Object.entries(reports).map(([id, report]) => ({ id, name: `n${id}`, ...(report && { report }) })),
});
const line = (time: number, text: string, fields: object, level = 'info') => ({
  time_ms: String(time),
  level,
  text,
  fields: JSON.stringify(fields),
});

test('merges an event that several members logged, with its cause and their names', () => {
  const lost = { leader: '1', term: 3, why: 'the connection to it was lost' };
  const events = mergeEvents(
    status({
      1: undefined,
      2: {
        lines: [
          line(900, 'serving', {}),
          line(1_000, 'lost leader', lost, 'warn'),
          line(1_100, 'elected leader', { leader: '3', term: 3 }),
          line(1_200, 'elected leader', { leader: '2', term: 4, after: '3', why: 'it handed over' }),
        ],
      },
      3: {
        lines: [
          line(1_010, 'lost leader', lost, 'warn'),
          line(1_190, 'elected leader', { leader: '2', term: 4 }),
          line(8_000, 'elected leader', { leader: '3', term: 3 }),
          line(9_000, 'added a member', { member: '4', urls: 'http://h4:1' }),
        ],
      },
    }),
    [{ atMs: 1_050, level: 'info', text: 'seen here', details: '' }],
  );
  expect(events).toEqual([
    { atMs: 9_000, level: 'info', text: 'Added a member', details: 'member 4, urls http://h4:1 · logged by n3' },
    {
      atMs: 1_190,
      level: 'info',
      text: 'n2 became leader after n3: it handed over',
      details: 'term 4 · logged by n2, n3',
    },
    { atMs: 1_100, level: 'info', text: 'n3 became leader', details: 'term 3 · logged by n2, n3' },
    { atMs: 1_050, level: 'info', text: 'seen here', details: '' },
    {
      atMs: 1_000,
      level: 'warn',
      text: 'n1 lost leadership: the connection to it was lost',
      details: 'term 3 · logged by n2, n3',
    },
  ]);
});

test('classifies the messages of release 0.2.0', () => {
  const lines = [
    line(1, 'empty data directory: asking the other members first', {}),
    line(2, 'first formation: 3 of 3 are new', {}),
    line(3, 'no member of the cluster knows this one with data', {}),
    line(4, 'a member votes from now on', { member: '4' }),
    line(5, 'a member votes from now on', { member: '5' }),
  ];
  const events = mergeEvents(status({ 1: { lines } }), []);
  expect(events.map(({ details }) => details)).toEqual(['member 5 · logged by n1', 'member 4 · logged by n1']);
});

test('merges repeated warnings', () => {
  const slow = (time: number, spent: string) =>
    line(time, 'request stats', { 'response type': '/etcdserverpb.KV/Put', 'time spent': spent, slowCalls: 1 }, 'warn');
  const late = line(500, 'apply request took too long', { tookMs: 124, expectedMs: 100, times: 2 }, 'warn');
  const reports = {
    1: { lines: [late, slow(1_000, '400ms'), slow(60_000, '350ms')] },
    2: { lines: [slow(2_000_000, '500ms')] },
  };
  expect(mergeEvents(status(reports), [])).toEqual([
    { atMs: 2_000_000, level: 'warn', text: 'Slow: /etcdserverpb.KV/Put', details: 'took 500ms · logged by n2' },
    { atMs: 60_000, level: 'warn', text: 'Slow: /etcdserverpb.KV/Put', details: 'took 350ms · 2 times · logged by n1' },
    {
      atMs: 500,
      level: 'warn',
      text: 'Apply request took too long',
      details: 'took 124 ms, expected 100 ms · logged by n1',
    },
  ]);
});

test('computes rates from counters, without a spike for a new or restarted member', () => {
  const history = new RateHistory();
  history.add(status({ 1: { up_ms: '5000', renewals: '100', expiries: '3', expiry_lag_ms: '90' }, 2: undefined }), 0);
  expect(history.rates).toEqual([]);
  const grown = { up_ms: '7000', renewals: '300', expiries: '5', expiry_lag_ms: '190' };
  history.add(status({ 1: grown, 2: { up_ms: '9000', renewals: '7000' } }), 2_000);
  history.add(status({ 1: { up_ms: '500', renewals: '10' }, 2: { up_ms: '10000', renewals: '7010' } }), 3_000);
  expect(history.rates).toEqual([
    { atMs: 2_000, renewals: 100, expired: 2, lagMs: 50 },
    { atMs: 3_000, renewals: 30, expired: 0, lagMs: 0 },
  ]);
  history.add(status({}), 400_000);
  expect(history.rates).toEqual([]);
});

test('backfills rates from the samples taken before the page was opened', () => {
  const sample = (upMs: number, renewals: number, expiries = 0) => ({
    up_ms: String(upMs),
    renewals: String(renewals),
    expiries: String(expiries),
    expiry_lag_ms: String(expiries * 20),
  });
  const history = new RateHistory();
  history.add(
    status({
      1: {
        ...sample(21_000, 999),
        history: [sample(5_000, 0), sample(10_000, 50), sample(15_000, 50, 2), sample(20_000, 100, 2)],
      },
      2: { ...sample(9_000, 999), history: [sample(2_600, 0), sample(7_600, 100)] },
    }),
    100_000,
  );
  expect(history.rates).toEqual([
    { atMs: 90_000, renewals: 10, expired: 0, lagMs: 0 },
    { atMs: 95_000, renewals: 0, expired: 2, lagMs: 20 },
    { atMs: 100_000, renewals: 30, expired: 0, lagMs: 0 },
  ]);
});

test('shows the decimal lease ID of a log line in hexadecimal', () => {
  const lines = [line(1_000, 'a previously renewed lease expired', { lease: '255' }, 'warn')];
  expect(mergeEvents(status({ 1: { lines } }), [])[0].details).toContain('lease ff');
});
