/**
 * Compiles calls with a reading of each clock, because the tests themselves are not type-checked.
 * @module-tag slow
 */
import { fileURLToPath } from 'node:url';
import ts from 'typescript';
import { expect, test } from 'vitest';

const clocks = ['leaseMs', 'dueMs', 'nowMs', 'hostMs'];
/** Each call, and the only clock that may replace its `$`. */
const calls: readonly (readonly [string, string])[] = [
  ['primary.onGranted(0, $)', 'leaseMs'],
  ['primary.onCheckpointed(0, $)', 'leaseMs'],
  ['primary.takeResponses($)', 'leaseMs'],
  ['primary.renew({ ...query, receiptMs: $ })', 'leaseMs'],
  ['expiry.scheduleNoEarlierThan(0, addMs($, 1))', 'leaseMs'],
  ['laterOf(primary.deadlineMsOf(0), $)', 'leaseMs'],
  ['primary.decide($, clock.dueMs)', 'leaseMs'],
  ['primary.decide(clock.leaseMs, $)', 'dueMs'],
  ['expiry.advance($)', 'dueMs'],
  ['reads.expire($, true)', 'nowMs'],
];
const declarations = `
  import { addMs, laterOf } from './time.ts';
  declare const clock: import('./clock.ts').LessorClock;
  declare const primary: import('./primary.ts').Primary<number>;
  declare const query: import('./received-query.ts').ReceivedQuery<number>;
  declare const expiry: import('./expiry.ts').Expiry;
  declare const reads: import('../../node/requests/read-barriers.ts').ReadBarriers;`;

test('L1: a reading of the wrong clock does not compile', () => {
  const statements = calls.flatMap(([call, expected]) =>
    clocks.map((clock) => ({ text: `${call.replace('$', `clock.${clock}`)};`, isValid: clock === expected })),
  );
  const lines = [...statements.map(({ text }) => text), ...declarations.split('\n')];
  const path = fileURLToPath(new URL('../../../../src/core/lessor/primary/calls.ts', import.meta.url));
  const options = { strict: true, module: ts.ModuleKind.NodeNext, allowImportingTsExtensions: true, types: [] };
  const host = ts.createCompilerHost(options);
  host.readFile = (name) => (name.endsWith('primary/calls.ts') ? lines.join('\n') : ts.sys.readFile(name));
  const program = ts.createProgram([path], options, host);
  const file = program.getSourceFile(path)!;
  const rejected = program
    .getSemanticDiagnostics(file)
    .map(({ start = 0 }) => lines[file.getLineAndCharacterOfPosition(start).line]);
  expect([...new Set(rejected)]).toEqual(statements.filter(({ isValid }) => !isValid).map(({ text }) => text));
});
