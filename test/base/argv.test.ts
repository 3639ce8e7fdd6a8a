/** Go-compatible parsing of command lines, durations, booleans and integers. */
import { describe, expect, it } from 'vitest';
import { nearestName, parseArgv, parseBool, parseDurationMs, parseInteger } from '../../src/base/argv.ts';

const specs = [
  { name: 'name', kind: 'value' as const },
  { name: 'write-out', short: 'w', kind: 'value' as const },
  { name: 'prefix', kind: 'switch' as const },
];
const parse = (...argv: string[]) => {
  const parsed = parseArgv(argv, specs);
  return parsed.type === 'parsed' ? { flags: Object.fromEntries(parsed.flags), args: parsed.args } : parsed;
};

describe('parseArgv', () => {
  it('accepts both flag syntaxes, short names and boolean flags in any position', () => {
    expect(parse('get', '--name=a=b', 'k', '-w', 'json', '--prefix', 'end')).toEqual({
      flags: { name: 'a=b', 'write-out': 'json', prefix: 'true' },
      args: ['get', 'k', 'end'],
    });
    expect(parse('--name', 'x', '-name', 'y', '--prefix=false')).toEqual({
      flags: { name: 'y', prefix: 'false' },
      args: [],
    });
  });

  it('accepts empty and flag-like values, and treats a lone dash and everything after -- as arguments', () => {
    expect(parse('--name', '--prefix', '--write-out=')).toEqual({
      flags: { name: '--prefix', 'write-out': '' },
      args: [],
    });
    expect(parse('put', '-', '--', '--name', '-5')).toEqual({ flags: {}, args: ['put', '-', '--name', '-5'] });
  });

  it('splits joined short flags only on request, and concatenates lists', () => {
    const all = [...specs, { name: 'interactive', short: 'i', kind: 'switch' }, { name: 'urls', kind: 'list' }];
    const argv = ['get', '--urls=a', '-iwjson', '--urls', 'b'];
    const { flags } = parseArgv(argv, all, { joinsShortFlags: true });
    expect(Object.fromEntries(flags)).toEqual({ urls: 'a,b', interactive: 'true', 'write-out': 'json' });
    expect(parseArgv(argv, all)).toMatchObject({
      type: 'unknownFlag',
      dashes: '-',
      flag: 'iwjson',
      argsBefore: ['get'],
    });
  });

  it('reports unknown flags and missing values', () => {
    expect(parse('--nmae=x')).toMatchObject({ type: 'unknownFlag', flag: 'nmae', nearest: 'name' });
    expect(parse('--zzzzzz')).toMatchObject({ type: 'unknownFlag', flag: 'zzzzzz', nearest: undefined });
    expect(parse('-x')).toMatchObject({ type: 'unknownFlag', flag: 'x' });
    expect(parse('get', '--name')).toEqual({ type: 'missingValue', flag: 'name' });
  });
});

it('finds the nearest name, or none', () => {
  const names = ['listen-client-urls', 'listen-peer-urls', 'data-dir'];
  expect(nearestName('listen-client-url', names)).toBe('listen-client-urls');
  expect(nearestName('datadir', names)).toBe('data-dir');
  expect(nearestName('listen', names)).toBe('listen-client-urls');
  expect(nearestName('quorum', names)).toBeUndefined();
});

it.each([
  ['5s', 5_000],
  ['300ms', 300],
  ['1m30s', 90_000],
  ['1.5h', 5_400_000],
  ['0', 0],
  ['250us', 0.25],
  ['+.5s', 500],
  ['1.s', 1_000],
  ['', undefined],
  ['5', undefined],
  ['5 s', undefined],
  ['s', undefined],
  ['-1s', undefined],
  ['5sx', undefined],
])('parseDurationMs(%j) is %s', (text, ms) => {
  expect(parseDurationMs(text)).toBe(ms);
});

it('parses booleans as Go does', () => {
  expect(['true', '1', 'T'].map(parseBool)).toEqual([true, true, true]);
  expect(['false', '0', 'FALSE'].map(parseBool)).toEqual([false, false, false]);
  expect(['yes', '', 'on'].map(parseBool)).toEqual([undefined, undefined, undefined]);
});

it.each([
  ['12', 12],
  ['+12', 12],
  ['-12', -12],
  ['0x1F', 31],
  ['0b11', 3],
  ['0o17', 15],
  ['017', 15],
  ['1_000', 1_000],
  ['', undefined],
  ['1e3', undefined],
  ['1.5', undefined],
  ['_1', undefined],
  ['0x', undefined],
])('parseInteger(%j) is %s', (text, number) => {
  expect(parseInteger(text)).toBe(number);
});
