/**
 * A command with one worker, which both print the stop signals that they get. The command exits when its standard input
 * ends, and the worker when it gets SIGTERM.
 */
import { spawn } from 'node:child_process';

const role = process.argv[2] ?? 'command';
for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP', 'SIGQUIT']) {
  process.on(signal, () => {
    console.log(`${role} ${signal}`);
    if (role === 'worker' && signal === 'SIGTERM') process.exit();
  });
}
setTimeout(() => process.exit(1), 100_000);
if (role === 'worker') console.log('ready');
else {
  spawn(process.execPath, [import.meta.filename, 'worker'], { stdio: ['ignore', 'inherit', 'inherit'] });
  process.stdin.on('end', () => process.exit()).resume();
}
