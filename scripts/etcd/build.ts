/** Builds the reference etcd if it is missing. If that fails, the tests that need it are skipped. */
import { failsOnSkip } from '../skips.ts';
import { cacheDir, EtcdUnavailableError, findEtcd } from './program.ts';

try {
  findEtcd({ ...process.env, BENCH_ETCD: '' }, cacheDir);
} catch (error) {
  if (!(error instanceof EtcdUnavailableError)) throw error;
  process.stdout.write(`${error.message}\n`);
  if (failsOnSkip) process.exitCode = 1;
}
