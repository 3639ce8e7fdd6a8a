/**
 * Maps stack traces from the bundle to source files and lines. The source map is loaded lazily, because parsing it blocks the process for
 * 100 ms or more.
 */
import { readFileSync } from 'node:fs';
import { SourceMap } from 'node:module';
import { join, relative, resolve, sep } from 'node:path';
import { scriptName } from './compiled.ts';

/** `file` is the bundle. Its source map must be in the same directory. */
export function installSourceMap(file: string): void {
  const root = resolve(file, '../../..');
  const name = scriptName(file);
  let sourceMap: SourceMap | undefined;
  const originalPosition = (line: number, column: number): string | undefined => {
    sourceMap ??= new SourceMap(JSON.parse(readFileSync(`${file}.sources`, 'utf8')));
    const found = sourceMap.findEntry(line - 1, column - 1);
    if (!('originalSource' in found)) return undefined;
    const source = relative(root, join(file, '..', found.originalSource)).replaceAll(sep, '/');
    return `${source}:${found.originalLine + 1}:${found.originalColumn + 1}`;
  };
  const formatFrame = (frame: NodeJS.CallSite): string => {
    const [line, column] = [frame.getLineNumber(), frame.getColumnNumber()];
    const text = String(frame);
    if (frame.getFileName() !== name || line === null || column === null) return text;
    try {
      return text.replace(`${name}:${line}:${column}`, (position) => originalPosition(line, column) ?? position);
    } catch {
      // Without a readable source map, the position in the built file is better than no trace.
      return text;
    }
  };
  Error.prepareStackTrace = (error, frames) => {
    const format = isReadByStream() ? String : formatFrame;
    return [String(error), ...frames.map((frame) => `    at ${format(frame)}`)].join('\n');
  };
}

/**
 * Whether a stream is reading the stack. Node's streams do so for every error, such as a failed write, but never print it, so it is not
 * worth loading the source map.
 */
function isReadByStream(): boolean {
  // A trace taken inside `prepareStackTrace` has V8's default format. It lists this file's frames, one in node:internal/errors, and then
  // the code that read `stack`.
  const frames = (new Error().stack ?? '').split('\n');
  const reader = frames[frames.findIndex((frame) => frame.includes('node:internal/errors')) + 1];
  return reader?.includes('node:internal/streams/') === true;
}
