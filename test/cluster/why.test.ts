/**
 * `leasectl why` after locks were lost: one command tells a client that stood still from a cut line and from a dead leader.
 * @module-tag slow
 */
import { spawnSync } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { expect, test } from 'vitest';
import { machinesMissing } from '../../cluster/machines.ts';

const file = (path: string): string => fileURLToPath(new URL(path, import.meta.url));
const missing = machinesMissing();

test.skipIf(missing !== undefined)(
  `clients that lose their lock in four ways${missing ?? ''}`,
  () => {
    const program = [process.execPath, '--import', 'tsx', file('lost-clients-process.ts')];
    const { stdout, stderr } = spawnSync(
      'unshare',
      ['--mount', '--net', '--pid', '--fork', '--kill-child', file('../../cluster/machines.sh'), ...program],
      { encoding: 'utf8', timeout: 110_000, killSignal: 'SIGKILL', env: { ...process.env, CHAOS_MACHINES: '1' } },
    );
    expect(stdout, stderr).not.toBe('');
    const [stopped, cut, ended, leader] = JSON.parse(stdout) as readonly string[];
    expect(stopped).toMatch(/ so +the client stood still: its host took what n\d sent, the process did not answer/);
    expect(cut).toMatch(/ so +the client was cut off: nothing that n\d sent arrived at its host/);
    expect(ended).toMatch(/ so +the client closed its connection to n\d, or its process ended/);
    expect(leader).toMatch(
      / so +the leader died: (n\d) led until [\d:]+ and does not answer\..* the client knew only \1/,
    );
  },
  120_000,
);
