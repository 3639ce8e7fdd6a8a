/** Locates the worker thread's program. In the package, `scripts/library.mjs` replaces this module by its text. */

export function threadProgram(): URL | string {
  return new URL(import.meta.url.endsWith('.ts') ? 'worker.ts' : 'worker.js', import.meta.url);
}
