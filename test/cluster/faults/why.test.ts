/**
 * `leasectl why` distinguishes a paused client, a partition, a closed connection and a dead leader.
 * @module-tag slow
 */
import { spawnSync } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { expect, test } from 'vitest';
import { checkNamespaceSupport } from '../../../cluster/launcher/namespaces.ts';

const file = (path: string): string => fileURLToPath(new URL(path, import.meta.url));
const missing = checkNamespaceSupport();

test.skipIf(missing !== undefined)(
  `clients that lose their lock in four ways${missing ?? ''}`,
  () => {
    const program = [process.execPath, file('lost-clients-process.ts')];
    const { stdout, stderr } = spawnSync(
      'unshare',
      [
        '--mount',
        '--net',
        '--pid',
        '--fork',
        '--kill-child',
        file('../../../cluster/launcher/namespaces.sh'),
        ...program,
      ],
      { encoding: 'utf8', timeout: 110_000, killSignal: 'SIGKILL', env: { ...process.env, CHAOS_MACHINES: '1' } },
    );
    expect(stdout, stderr).not.toBe('');
    const [stopped, cut, ended, leader] = JSON.parse(stdout) as readonly string[];
    // The leader fails meanwhile, which may also cost a client its short lease.
    expect(stopped).toMatch(
      / cause +(not known: .* Besides, |not certain: )?the client was paused: its host acknowledged a ping from n\d, but the process did not respond/,
    );
    expect(cut).toMatch(
      / cause +(not known: .* Besides, |not certain: )?the client was cut off: packets from n\d did not reach its host/,
    );
    expect(ended).toMatch(
      / cause +(not known: .* Besides, |not certain: )?the client's connection to n\d had closed: its process ended/,
    );
    expect(leader).toMatch(/ cause +not known: no member has a record of its last renewal;.* n\d is not responding/);
  },
  120_000,
);
