/** Stores the last result of each part of `npm run verify`, and formats the results as a table. */
import { existsSync, readFileSync, renameSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { SourceTree } from './inputs.ts';
import type { Part } from './parts.ts';

export interface PartResult {
  readonly command: string;
  readonly passed: boolean;
  readonly seconds: number;
  /** Of the part's inputs. Null if they changed while it ran. */
  readonly digest: string | null;
  /** The number of failed runs on these inputs, including this one. */
  readonly failures: number;
}

/** `failed.log` is the output of the last failure, which a later success keeps. */
export function pathOf(folder: string, { name }: Part, extension: 'json' | 'log' | 'failed.log'): string {
  return join(folder, `${name.replace(':', '-')}.${extension}`);
}

export function readResult(folder: string, part: Part): PartResult | undefined {
  const path = pathOf(folder, part, 'json');
  return existsSync(path) ? (JSON.parse(readFileSync(path, 'utf8')) as PartResult) : undefined;
}

export function writeResult(folder: string, part: Part, result: PartResult): void {
  const path = pathOf(folder, part, 'json');
  writeFileSync(`${path}.new`, JSON.stringify(result));
  renameSync(`${path}.new`, path);
}

/** A row for each part, and then how to repeat each failure. A result on other inputs is `outdated`. */
export function formatResults(folder: string, parts: readonly Part[], tree: SourceTree): string {
  const row = (name: string, state: string, time: string, command: string): string =>
    `${name.padEnd(24)}${state.padEnd(9)}${time.padStart(6)}  ${command}\n`;
  let table = row('part', 'result', 'time', 'command');
  let notes = '';
  let passedCount = 0;
  for (const part of parts) {
    const result = readResult(folder, part);
    if (result === undefined || (result.passed && result.digest !== tree.digestOf(part))) {
      table += row(part.name, result === undefined ? 'not run' : 'outdated', '', part.command);
      continue;
    }
    const { passed, seconds, command, failures } = result;
    const time = `${Math.floor(seconds / 60)}:${String(seconds % 60).padStart(2, '0')}`;
    table += row(part.name, passed ? 'passed' : 'FAILED', time, command);
    const log = pathOf(folder, part, 'failed.log');
    if (passed) passedCount++;
    if (!passed) notes += `${part.name} failed. Its output is in ${log}. To repeat it: ${command}\n`;
    else if (failures > 0) notes += `${part.name} failed earlier on the same inputs. That output is in ${log}\n`;
  }
  return `${table}${notes}${passedCount} of ${parts.length} parts have passed on their current inputs\n`;
}
