/** Generates the reference pages. Needs a build, because it runs the programs for their help and metrics. */
import { execFileSync } from 'node:child_process';
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { root } from '../steps.ts';
import { apiSections } from './api.ts';
import { errorSections } from './errors.ts';
import { leasectlSections } from './leasectl.ts';
import { limitSections } from './limits.ts';
import { fillSections } from './markdown.ts';
import { metricSections } from './metrics.ts';
import { serverSections } from './server.ts';

const folder = join(root, 'docs', 'reference');
export const clientApiFolder = join(folder, 'client');

/** Returns the up-to-date text of each page by its path. */
export async function generatePages(): Promise<ReadonlyMap<string, string>> {
  const pages = {
    'api.md': apiSections(),
    'errors.md': errorSections(),
    'leasectl.md': leasectlSections(),
    'limits.md': limitSections(),
    'metrics.md': await metricSections(),
    'server.md': serverSections(),
  };
  return new Map(
    Object.entries(pages).map(([name, sections]) => {
      const path = join(folder, name);
      return [path, fillSections(readFileSync(path, 'utf8'), sections)];
    }),
  );
}

/** Replaces the contents of `out`. Throws on a TypeDoc warning, such as a public type that is not exported. */
export function generateClientApi(out: string): void {
  execFileSync(process.execPath, ['node_modules/typedoc/bin/typedoc', '--out', out], { cwd: root });
  // TypeDoc has no name for a destructured parameter. In the public API, these are always options.
  for (const path of readdirSync(out).map((name) => join(out, name))) {
    writeFileSync(path, readFileSync(path, 'utf8').replaceAll('__namedParameters', 'options'));
  }
}
