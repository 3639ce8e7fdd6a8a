/** Runs the parts of `npm run verify`, records their results so that a later run can resume, and formats them. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { createWriteStream, existsSync, mkdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs';
import { delimiter, join } from 'node:path';
import { root } from '../steps.ts';
import type { Part } from './parts.ts';

export interface PartResult {
  readonly command: string;
  readonly passed: boolean;
  readonly seconds: number;
}

/** The results for one version of the source. */
export interface Report {
  /** Identifies the commit and any uncommitted changes. */
  readonly source: string;
  readonly seed: number;
  readonly results: Record<string, PartResult>;
}

const reportPath = (folder: string): string => join(folder, 'report.json');
const logPath = (folder: string, { name }: Part): string => join(folder, `${name.replace(':', '-')}.log`);

/** Returns undefined unless the folder has a report on this source. */
export function readReport(folder: string, source: string): Report | undefined {
  if (!existsSync(reportPath(folder))) return undefined;
  const report = JSON.parse(readFileSync(reportPath(folder), 'utf8')) as Report;
  return report.source === source ? report : undefined;
}

/** Runs all parts, even after a failure, and saves the report after each. `print` receives their output. */
export async function runParts(
  parts: readonly Part[],
  report: Report,
  folder: string,
  print: (text: string | Uint8Array) => void,
): Promise<void> {
  mkdirSync(folder, { recursive: true });
  for (const [index, part] of parts.entries()) {
    print(`\n[${index + 1}/${parts.length}] ${part.name}: ${part.command}\n`);
    report.results[part.name] = await runPart(part, logPath(folder, part), print);
    writeFileSync(`${reportPath(folder)}.new`, JSON.stringify(report));
    renameSync(`${reportPath(folder)}.new`, reportPath(folder));
  }
}

async function runPart({ command }: Part, path: string, print: (text: Uint8Array) => void): Promise<PartResult> {
  const startMs = performance.now();
  const log = createWriteStream(path);
  // `.ci/install` puts Helm and Kubernetes there.
  const PATH = `${join(root, '.cache/kubernetes/bin')}${delimiter}${process.env['PATH']}`;
  const env = { ...process.env, PATH, FAIL_ON_SKIP: '1' };
  const child = spawn(command, { shell: true, cwd: root, env, stdio: ['ignore', 'pipe', 'pipe'] });
  for (const output of [child.stdout, child.stderr]) output.on('data', print).pipe(log, { end: false });
  const [code] = await once(child, 'close');
  await once(log.end(), 'finish');
  return { command, passed: code === 0, seconds: Math.round((performance.now() - startMs) / 1_000) };
}

/** A row for each part, and then how to repeat each failure. */
export function formatReport(parts: readonly Part[], { source, results }: Report, folder: string): string {
  const rows = parts.map(({ name, command }) => {
    const result = results[name];
    if (result === undefined) return [name, 'not run', '', command];
    const time = `${Math.floor(result.seconds / 60)}:${String(result.seconds % 60).padStart(2, '0')}`;
    return [name, result.passed ? 'passed' : 'FAILED', time, result.command];
  });
  const failures = parts.flatMap((part) => {
    const result = results[part.name];
    if (result === undefined || result.passed) return [];
    return [`${part.name} failed. Its output is in ${logPath(folder, part)}. To repeat it: ${result.command}\n`];
  });
  const passedCount = rows.filter(([, result]) => result === 'passed').length;
  const table = [['part', 'result', 'time', 'command'], ...rows]
    .map(
      ([name = '', result = '', time = '', command]) =>
        `${name.padEnd(24)}${result.padEnd(8)}${time.padStart(6)}  ${command}\n`,
    )
    .join('');
  return `${table}${failures.join('')}${passedCount} of ${parts.length} parts have passed on ${source}\n`;
}
