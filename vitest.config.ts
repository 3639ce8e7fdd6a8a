/** How tests run: real processes and disks are in play, so forks, and two of them (the machines we promise have two cores). */
import { defineConfig } from 'vitest/config';
import { testTags } from './scripts/test-tags.ts';

// biome-ignore lint/style/noDefaultExport: vitest reads its configuration from the default export.
export default defineConfig({
  test: {
    include: ['test/**/*.test.ts'],
    setupFiles: ['test/support/setup.ts'],
    tags: [...testTags],
    pool: 'forks',
    maxWorkers: 2,
    testTimeout: 60_000,
    hookTimeout: 60_000,
    expect: { poll: { timeout: 30_000 } },
  },
});
