/**
 * Makes stack traces name the source files and lines, not those of the built file. Owns the format of traces. Reads the source map at the
 * first trace that somebody may look at, as that holds the process for a tenth of a second and more.
 */
import { readFileSync } from 'node:fs';
import { SourceMap } from 'node:module';
import { join, relative, resolve, sep } from 'node:path';
import { nameOf } from './compiled.ts';

/** `file`: the program, with its source map beside it. */
export function showSources(file: string): void {
  const root = resolve(file, '../../..');
  const name = nameOf(file);
  let table: SourceMap | undefined;
  const sourceOf = (line: number, column: number): string | undefined => {
    table ??= new SourceMap(JSON.parse(readFileSync(`${file}.sources`, 'utf8')));
    const found = table.findEntry(line - 1, column - 1);
    if (!('originalSource' in found)) return undefined;
    const source = relative(root, join(file, '..', found.originalSource)).replaceAll(sep, '/');
    return `${source}:${found.originalLine + 1}:${found.originalColumn + 1}`;
  };
  const named = (frame: NodeJS.CallSite): string => {
    const [line, column] = [frame.getLineNumber(), frame.getColumnNumber()];
    const text = String(frame);
    if (frame.getFileName() !== name || line === null || column === null) return text;
    try {
      return text.replace(`${name}:${line}:${column}`, (place) => sourceOf(line, column) ?? place);
    } catch {
      // Without a readable source map, the position in the built file is better than no trace.
      return text;
    }
  };
  Error.prepareStackTrace = (error, frames) => {
    const textOf = isReadByStream() ? String : named;
    return [String(error), ...frames.map((frame) => `    at ${textOf(frame)}`)].join('\n');
  };
}

/** Node's streams read the trace of each error, such as that of a write to a client who has left, and print none. */
function isReadByStream(): boolean {
  // While V8 formats one trace, it writes another one in its own way. Above the reader are this file's frames and one of Node's.
  const frames = (new Error().stack ?? '').split('\n');
  const reader = frames[frames.findIndex((frame) => frame.includes('node:internal/errors')) + 1];
  return reader?.includes('node:internal/streams/') === true;
}
