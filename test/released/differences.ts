/**
 * The tests of earlier releases that fail against this tree (`scripts/released-tests.ts`). The only valid reason is
 * that a test expects a wrong result which has since been corrected.
 */
export interface Difference {
  readonly releases: readonly string[];
  /** The path in those releases. */
  readonly file: string;
  /** A part of each test's title. */
  readonly titles: readonly string[];
  readonly reason: string;
}

export const differences: readonly Difference[] = [
  {
    releases: ['0.4.0'],
    file: 'test/client/msgpack.test.ts',
    titles: [
      ...[1, 3, 4, 5, 6, 7, 10, 11, 12, 13].map((index) => `refuses value ${index} wherever`),
      'random values are decoded as they were, or refused',
    ],
    reason: 'The codec refused values that 0.2.0 and 0.3.0 stored. It stores them again.',
  },
];
