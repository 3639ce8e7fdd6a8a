/** Locates the files that ship with this package. */

/**
 * Resolves a path against the package root. This code runs two levels below it: in `src/platform`, `dist/platform` or
 * `dist/programs`.
 */
export function packageUrl(path: string): URL {
  return new URL(`../../${path}`, import.meta.url);
}
