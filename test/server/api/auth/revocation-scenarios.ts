/**
 * Scenarios in which a user loses access while it has an open stream or a token. They need no test runner, so that
 * `test/mutants` can check that a planted bug makes them fail with A1.
 */
import { setTimeout as pause } from 'node:timers/promises';
import { authChange } from '../../../../src/core/store/commands/auth-change.ts';
import { internalCaller } from '../../../../src/core/store/commands/caller.ts';
import type { User } from '../../../../src/core/store/records/auth-record.ts';
import { Logins } from '../../../../src/server/api/auth/logins.ts';
import { Tokens } from '../../../../src/server/api/auth/tokens.ts';
import { wire } from '../../../../src/server/api/wire/messages.ts';
import { fail } from '../../../sim/checks/fail.ts';
import { FakeMember } from '../fake-member.ts';
import { bytes, Fixture, type Status } from '../wire-client.ts';

const ttlMs = 300_000;
/** The credentials of open streams are checked every second. */
const streamEndTimeoutMs = 5_000;

class Scenario {
  readonly member = new FakeMember();
  readonly #tokens = new Tokens(this.member.header().clusterId, ttlMs);

  constructor() {
    for (const user of ['root', 'ann']) this.change('addUser', { user });
    this.change('grantRole', { user: 'root', role: 'root' });
    this.change('addRole', { role: 'r' });
    this.change('grantRole', { user: 'ann', role: 'r' });
    this.change('grantPermission', { role: 'r', key: bytes('a') });
    this.change('enable', { secret: bytes('key') });
  }

  change(...[action, fields]: Parameters<typeof authChange>): void {
    const outcome = this.member.apply(authChange(action, fields), internalCaller);
    if (!outcome.ok) throw new Error(`${action} was rejected: ${outcome.reason}`);
  }

  /** Metadata with a new token. */
  get headers(): { token: string } {
    const { users } = this.member.state;
    return { token: this.#tokens.issue(users.settings, users.user('ann') as User) };
  }

  async run(body: (fixture: Fixture) => Promise<void>): Promise<void> {
    const logins = new Logins(this.member, { tokenTtlMs: ttlMs, bcryptCost: 4 });
    const fixture = await Fixture.start({ member: this.member, logins });
    try {
      await body(fixture);
    } finally {
      await fixture.stop();
    }
  }
}

/** A watch delivers no more events after its user loses the read permission. */
export async function permissionRevoked(): Promise<void> {
  const scenario = new Scenario();
  await scenario.run(async (fixture) => {
    const watch = fixture.client().watch(scenario.headers);
    watch.send({ createRequest: { key: bytes('a') } });
    await watch.next();
    scenario.change('revokePermission', { role: 'r', key: bytes('a') });
    scenario.member.apply(
      {
        type: 'put',
        key: bytes('a'),
        value: bytes('v'),
        lease: 0n,
        prevKv: false,
        ignoreValue: false,
        ignoreLease: false,
      },
      internalCaller,
    );
    const { events, canceled } = await watch.next();
    if (events.length > 0 || !canceled) fail('A1', 'a watch shows a key that its user may not read any more');
  });
}

/** A stream ends when its user's password changes. */
export async function passwordChanged(): Promise<void> {
  const scenario = new Scenario();
  await scenario.run(async (fixture) => {
    const watch = fixture.client().watch(scenario.headers);
    watch.send({ createRequest: { key: bytes('a') } });
    await watch.next();
    scenario.change('changePassword', { user: 'ann' });
    const ended = await Promise.race([watch.raw.status, pause(streamEndTimeoutMs)]);
    if (ended === undefined) fail('A1', 'a stream stayed open after the password of its user changed');
  });
}

/** A token is invalid after authentication is disabled and enabled again. */
export async function authReenabled(): Promise<void> {
  const scenario = new Scenario();
  await scenario.run(async (fixture) => {
    const client = fixture.client();
    const { headers } = scenario;
    const read = (): Promise<Uint8Array | Status> =>
      client.raw('/etcdserverpb.KV/Range', wire.RangeRequest.encode({ key: bytes('a') }), headers);
    if ('code' in (await read())) throw new Error('a valid token was rejected');
    scenario.change('disable');
    scenario.change('enable', { secret: bytes('another key') });
    if (!('code' in (await read()))) fail('A1', 'a token signed with an earlier key was accepted');
  });
}
