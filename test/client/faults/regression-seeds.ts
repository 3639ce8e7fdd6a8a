/**
 * Seeds of `npm run holders` that once failed. `test/mutants/catalog/regressions.ts` has the bug that each must catch.
 */
export const regressionSeeds: readonly bigint[] = [381n];
