/** Runs before each test file. */
import { afterAll, expect } from 'vitest';
import { removeTempDirs } from './temp.ts';

afterAll(removeTempDirs);

// CI fixes the seed of the property tests, so that a commit does not fail for an older fault.
if (process.env.PROPERTY_SEED) {
  const { configureGlobal } = await import('fast-check');
  configureGlobal({ seed: Number(process.env.PROPERTY_SEED) });
}

// The user's settings must not reach the programs under test. Only npm keeps its proxy: gRPC clients would use it for
// loopback too.
for (const [name, value] of Object.entries(process.env)) {
  if (/^https?_proxy$/i.test(name)) {
    process.env[/^https/i.test(name) ? 'npm_config_https_proxy' : 'npm_config_proxy'] ??= value;
  }
  if (/^(ETCD|ETCDCTL|LEASEHOLD|LEASECTL)_/.test(name) || /^(https?|grpc|all)_proxy$/i.test(name)) {
    delete process.env[name];
  }
}

// Only the tests of that wait need a restored cluster to wait for the TTLs.
process.env.LEASEHOLD_RECOVERY_WAIT = '0';

/**
 * A fast path for equal byte arrays, which vitest would compare property by property. Other values fall through to
 * vitest.
 */
function equalBytes(a, b) {
  const isSameType = a instanceof Uint8Array && b instanceof Uint8Array && a.constructor === b.constructor;
  return (isSameType && Buffer.compare(a, b) === 0) || undefined;
}

// A process that runs several files keeps its testers.
if (!globalThis.hasByteEquality) expect.addEqualityTesters([equalBytes]);
globalThis.hasByteEquality = true;
