/** Builds the etcd that tests compare with, if it is not there yet. Without it, the tests report what they skip. */
import { cacheHere, findEtcd, NoEtcd } from './etcd/program.ts';

try {
  findEtcd({ ...process.env, BENCH_ETCD: '' }, cacheHere);
} catch (error) {
  if (!(error instanceof NoEtcd)) throw error;
  process.stdout.write(`${error.message}\n`);
}
