/** Warnings about jobs, which contain users' text. */
import { escapeControls } from '../listing/escape.ts';

export function warn(message: string): void {
  process.emitWarning(escapeControls(message), 'LeaseholdWarning');
}
