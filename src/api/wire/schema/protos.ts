/**
 * Loads the contents of `proto/` on first use. In the bundled programs, `scripts/programs.mjs` replaces this module with the precomputed
 * data, so that startup reads no proto files.
 */
import { type Protos, readProtoFiles } from './proto-files.ts';

let cached: Protos | undefined;

export function loadProtos<Part extends keyof Protos>(part: Part): Protos[Part] {
  cached ??= readProtoFiles();
  return cached[part];
}
