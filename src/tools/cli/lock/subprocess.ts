/** Starts supervisor-process.ts, which supervises the command of `leasectl lock` or leads its POSIX session. */
import { type ChildProcess, spawn } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { packageUrl } from '../../../platform/package-files.ts';
import { generalError } from '../exit.ts';

/** Resolves when the process is ready for messages. It runs in a new POSIX session. */
export function startProcess(role: 'supervisor' | 'session'): Promise<ChildProcess> {
  const script = fileURLToPath(packageUrl('dist/programs/lock-supervisor.cjs'));
  // The session leader passes the standard streams on to the command.
  const streams = role === 'session' ? 'inherit' : 'ignore';
  const child = spawn(process.execPath, role === 'session' ? [script, role] : [script], {
    env: { ...process.env, NODE_OPTIONS: undefined, NODE_EXTRA_CA_CERTS: undefined },
    stdio: [streams, streams, streams, 'ipc'],
    detached: true,
    windowsHide: true,
  });
  return new Promise((resolve, reject) => {
    const fail = (cause: string): void =>
      reject(generalError(`cannot start ${script} (${cause}); the command was not run`));
    child.once('message', () => resolve(child));
    child.on('error', ({ message }) => fail(message));
    child.on('exit', (code, signal) => fail(signal ?? `exit status ${code}`));
  });
}
