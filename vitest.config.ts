/** Tests use real processes and disks, so they run in forks. Two workers suit a two-core machine. */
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
