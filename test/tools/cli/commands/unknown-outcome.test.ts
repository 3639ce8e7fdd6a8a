/**
 * Commands that switch a setting of the cluster. If one reported success after a retry, its first request could still
 * arrive, and undo what the operator does next.
 */
import { expect, onTestFinished, test } from 'vitest';
import { UnavailableError } from '../../../../src/server/api/wire/errors.ts';
import { Fixture } from '../../../server/api/wire-client.ts';
import { runLeasectl } from '../run-leasectl.ts';

test.each(['lease thaw', 'lease freeze 1m', 'alarm disarm', 'auth enable', 'auth disable'])(
  '%s fails instead of repeating a request that may still be applied',
  async (line) => {
    const fixture = await Fixture.start();
    onTestFinished(() => fixture.stop());
    const { member } = fixture;
    const run = (words) => runLeasectl(['--endpoints', `127.0.0.1:${fixture.port}`, ...words.split(' ')]);
    member.apply({ type: 'alarm', action: 'activate', member: 1n, kind: 'noSpace' });
    let proposals = 0;
    member.propose = async (command) => {
      if (++proposals === 1) throw new UnavailableError('timedOut');
      return member.apply(command);
    };
    expect(await run(line)).toMatchObject({ code: 1, err: expect.stringContaining('request timed out') });
    expect(proposals).toBe(1);
  },
);
