/** Vitest loads this before each test file. Programs that a test starts do not inherit the mark: they have a time limit. */
import { markVariable } from '../../scripts/etcd/awaited.ts';

/** As for `buildEnded`. */
export const buildMark: string | undefined = process.env[markVariable];
delete process.env[markVariable];
