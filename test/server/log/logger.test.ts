/** Log lines have etcd's format, so that existing log tools can parse them. */
import { expect, it } from 'vitest';
import { createLogger, type LogFormat, type LogLevel } from '../../../src/server/log/logger.ts';

function logged(
  level: LogLevel,
  format: LogFormat,
  act: (log: ReturnType<typeof createLogger>) => void,
): readonly string[] {
  const lines: string[] = [];
  act(createLogger(level, format, () => ({ write: (line) => lines.push(line), flushSync: () => {} })));
  return lines;
}

it('JSON lines: level, ts, caller, msg, fields in order', () => {
  const [line = ''] = logged('info', 'json', (log) =>
    log
      .child('raft/election.ts')
      .info('elected leader', { term: 7, member: 0xf693f74fd84ada81n, error: new Error('why') }),
  );
  const parsed = JSON.parse(line) as Record<string, unknown>;
  expect(Object.keys(parsed)).toEqual(['level', 'ts', 'caller', 'term', 'member', 'error', 'msg']);
  expect(parsed).toMatchObject({
    level: 'info',
    caller: 'raft/election.ts',
    msg: 'elected leader',
    term: 7,
    member: 'f693f74fd84ada81',
    error: 'why',
  });
  expect(String(parsed['ts'])).toMatch(/^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{3}Z$/);
  expect(line.endsWith('\n')).toBe(true);
});

it('the console format is tab-separated', () => {
  const [line = ''] = logged('debug', 'console', (log) => log.child('x.ts').warn('slow', { tookMs: 3 }));
  expect(line).toMatch(/^\S+Z\tWARN\tx\.ts\tslow\t\{"tookMs":3\}\n$/);
});

it('messages below the log level are suppressed', () => {
  const logAllLevels = (log: ReturnType<typeof createLogger>): void => {
    log.debug('d');
    log.info('i');
    log.warn('w');
    log.error('e');
    log.fatal('f');
  };
  const messages = (level: LogLevel) =>
    logged(level, 'json', logAllLevels)
      .map((line) => (JSON.parse(line) as { msg: string }).msg)
      .join('');
  expect(['debug', 'info', 'warn', 'error', 'panic', 'fatal'].map((level) => messages(level as LogLevel))).toEqual([
    'diwef',
    'iwef',
    'wef',
    'ef',
    'f',
    'f',
  ]);
});

it('control characters are escaped in both formats, and JSON keeps its meaning', () => {
  const text = 'a\u001b[2J\n\t\u009b\u202e\u2028\u007f';
  const escaped = 'a\\u001b[2J\\n\\t\\u009b\\u202e\\u2028\\u007f';
  const [json] = logged('info', 'json', (log) => log.info(text, { key: text }));
  expect(json).toContain(`"key":"${escaped}","msg":"${escaped}"}\n`);
  expect(JSON.parse(json)).toMatchObject({ key: text, msg: text });
  const [line] = logged('info', 'console', (log) => log.info(text, { key: text }));
  expect(line.split('\t').slice(3)).toEqual([
    'a\\u001b[2J\\u000a\\u0009\\u009b\\u202e\\u2028\\u007f',
    `{"key":"${escaped}"}\n`,
  ]);
});
