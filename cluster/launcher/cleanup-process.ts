/**
 * Removes what belongs to a temporary cluster when its launcher disconnects or ends, even by SIGKILL: first the
 * processes with the given tree name, then the folder. It runs in a POSIX session of its own.
 */
import { removePath } from '../../src/platform/files.ts';
import { stopSignals } from '../../src/platform/process-tree.ts';
import { Supervision } from '../../src/tools/cli/lock/supervision.ts';
import { withoutDeadline } from './supervision.ts';

const [name = '', owner = '', directory = ''] = process.argv.slice(2);

function cleanUp(): void {
  const state = withoutDeadline({ name, owner: Number(owner) }, 0);
  new Supervision({ ...state, stop: 'lost', exited: true }, ({ type }) => {
    if (type === 'done' || type === 'unkillable') void removePath(directory).finally(() => process.exit());
  });
}

// A service manager signals all processes of a job at once, and this one must outlive the others.
for (const signal of stopSignals) process.on(signal, () => {});
if (process.connected) process.on('disconnect', cleanUp);
else cleanUp();
