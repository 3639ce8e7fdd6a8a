/** The command line that all scripts share. */
import { afterEach, expect, test, vi } from 'vitest';
import { CommandLine } from '../../cluster/command-line.ts';

const usage = { name: 'sim', help: '', values: ['seeds', 'write-out'], switches: ['coverage'] };

afterEach(() => vi.restoreAllMocks());

test.each(['--seeds=3 --coverage -w json', '--seeds 3 -w=json --coverage'])('%s is accepted', (line) => {
  const { flags } = new CommandLine(usage, line.split(' '));
  expect(Object.fromEntries(flags)).toEqual({ seeds: '3', coverage: 'true', 'write-out': 'json' });
});

test.each([
  ['--seds=3', '--seds is not a flag (did you mean --seeds?)'],
  ['--seeds', '--seeds needs a value'],
  ['--seeds=x', '--seeds must be a whole number, 1 or more'],
  ['--coverage=false', '--coverage takes no value'],
  ['now', '"now" is not a flag'],
])('%s exits with 2 and names the remedy', (word, message) => {
  const write = vi.spyOn(process.stderr, 'write').mockReturnValue(true);
  vi.spyOn(process, 'exit').mockImplementation((code) => {
    throw new Error(`exit ${code}`);
  });
  expect(() => new CommandLine(usage, [word]).count('seeds', 1)).toThrow('exit 2');
  expect(write).toHaveBeenCalledWith(`sim: ${message}; see --help\n`);
});
