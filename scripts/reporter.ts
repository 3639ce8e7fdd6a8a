/**
 * The project's vitest reporter: one line per test file, every failure in full, every skipped test with its reason.
 * Writes its counts to a file for `scripts/test.ts`, which prints the last line. Under plain `vitest --reporter` it
 * only prints.
 */
import { readFileSync, writeFileSync } from 'node:fs';
import { relative } from 'node:path';
import type { Reporter, SerializedError, TestCase, TestModule } from 'vitest/node';
import { failsOnSkip, isPermittedSkip } from './skips.ts';
import { root } from './steps.ts';
import { suiteOf, suitesOfFile, testTags } from './test-tags.ts';
import { countsVariable, suiteVariable } from './vitest-run.ts';

const unlistedTagMessage =
  "its suite does not load this file; write `tags: ['slow']` in the file itself, and `extended` as a module tag";

// biome-ignore lint/style/noDefaultExport: vitest loads a reporter by its default export.
export default class LineReporter implements Reporter {
  #passed = 0;
  #failed = 0;
  #skipped = 0;

  onTestModuleEnd(module: TestModule): void {
    const path = relative(root, module.moduleId).replaceAll('\\', '/');
    const failures: string[] = [];
    const skips: string[] = [];
    let passed = 0;
    for (const error of module.errors()) failures.push(`${path}\n${errorText(error)}`);
    for (const suite of module.children.allSuites()) {
      for (const error of suite.errors()) failures.push(`${path} > ${suite.fullName}\n${errorText(error)}`);
    }
    const loadingSuites = suitesOfFile(path, readFileSync(module.moduleId, 'utf8'));
    for (const test of module.children.allTests()) {
      if (!loadingSuites.includes(suiteOf(path, test.tags))) {
        failures.push(`${path} > ${test.fullName}\n       ${unlistedTagMessage}`);
        continue;
      }
      if (!isInRunningSuite(path, test)) continue;
      const result = test.result();
      if (result.state === 'passed') {
        passed++;
      } else if (result.state === 'failed') {
        failures.push(`${path} > ${test.fullName}\n${result.errors.map(errorText).join('\n')}`);
      } else if (failsOnSkip && !isPermittedSkip(path, skipReason(test))) {
        failures.push(
          `${path} > ${test.fullName}\n       skipped, which scripts/skips.ts does not permit: ${skipReason(test)}`,
        );
      } else {
        skips.push(`${path} > ${test.fullName}: ${skipReason(test)}`);
      }
    }
    this.#passed += passed;
    this.#failed += failures.length;
    this.#skipped += skips.length;
    const seconds = (module.diagnostic().duration / 1000).toFixed(1).padStart(6);
    const word = failures.length > 0 ? 'FAIL' : 'ok  ';
    process.stdout.write(`${word} ${path.padEnd(46)} ${String(passed).padStart(4)} ${seconds} s\n`);
    for (const skip of skips) process.stdout.write(`     skipped ${skip}\n`);
    for (const failure of failures) process.stdout.write(`     FAILED ${failure}\n`);
  }

  onTestRunEnd(_modules: readonly TestModule[], unhandled: readonly SerializedError[]): void {
    this.#failed += unhandled.length;
    for (const error of unhandled) process.stdout.write(`FAIL outside any test\n${errorText(error)}\n`);
    const path = process.env[countsVariable];
    if (path === undefined) return;
    writeFileSync(path, JSON.stringify({ passed: this.#passed, failed: this.#failed, skipped: this.#skipped }));
  }
}

function isInRunningSuite(path: string, { tags }: TestCase): boolean {
  const running = process.env[suiteVariable];
  return running === undefined || running === suiteOf(path, tags);
}

function skipReason(test: TestCase): string {
  const result = test.result();
  const note = result.state === 'skipped' ? result.note : undefined;
  const unmet = testTags.find(({ name, skip }) => skip === true && test.tags.includes(name));
  return (
    note ??
    unmet?.description ??
    (test.options.mode === 'todo' ? 'not written yet' : 'no reason given (use ctx.skip("reason"))')
  );
}

function errorText(error: SerializedError): string {
  const stack = (error.stack ?? error.message ?? String(error))
    .split('\n')
    .filter((line) => !/^\s+at .*(node_modules|new Promise|node:internal)/.test(line));
  const diff = typeof error['diff'] === 'string' ? ['', ...error['diff'].split('\n')] : [];
  return [...stack, ...diff].map((line) => `       ${stripColors(line)}`.trimEnd()).join('\n');
}

/** Removes the colours of vitest's diffs, as programs read the output too. */
function stripColors(line: string): string {
  const colour = String.fromCharCode(27);
  return line.replaceAll(new RegExp(`${colour}\\[[0-9;]*m`, 'g'), '');
}
