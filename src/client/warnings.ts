/** Emits process warnings, which may contain users' text. */
import { escapeControls } from './listing/escape.ts';

/** `detail` may have several lines. */
export function warn(message: string, detail?: string): void {
  const lines = [message, ...(detail?.split('\n') ?? [])];
  process.emitWarning(lines.map((line) => escapeControls(line)).join('\n'), 'LeaseholdWarning');
}
