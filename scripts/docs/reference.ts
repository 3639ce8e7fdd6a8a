/** Generates the reference pages. Needs a build, because it runs the programs for their help and metrics. */
import { readFileSync } from 'node:fs';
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
