/** A child process of lock.test.ts. It locks a data directory, prints the result, and waits to be killed. */
import { DataDirError } from '../../../src/storage/datadir/error.ts';
import { lockDataDir } from '../../../src/storage/datadir/lock.ts';
import { dataPaths } from '../../../src/storage/datadir/paths.ts';

try {
  await lockDataDir(dataPaths(process.argv[2] ?? ''));
  console.log('locked');
  process.stdin.resume();
} catch (error) {
  console.log(error instanceof DataDirError ? `${error.kind} ${error.message}` : `unexpected ${String(error)}`);
}
