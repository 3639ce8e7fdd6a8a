/** A state machine with authenticated commands, and randomized comparisons with the model (A1, A2). */
import { Prng } from '../../../../src/base/prng.ts';
import { runToCompletion } from '../../../../src/base/steps.ts';
import { StateMachine } from '../../../../src/core/state/state-machine.ts';
import { type AuthChange, accessTypes, authChange } from '../../../../src/core/store/commands/auth-change.ts';
import { type Caller, internalCaller } from '../../../../src/core/store/commands/caller.ts';
import { encodeCommand, packCommands } from '../../../../src/core/store/commands/codec.ts';
import type { Command, Range } from '../../../../src/core/store/commands/command.ts';
import type { Outcome } from '../../../../src/core/store/commands/outcome.ts';
import { isEqual, show } from '../../../sim/checks/equal.ts';
import { fail } from '../../../sim/checks/fail.ts';
import { bytes, del, ENDS, KEYS, put, randomCommand, range, txn } from '../support/commands.ts';
import { Model } from '../support/model.ts';
import { toModelOutcome } from '../support/model-format.ts';
import { isDenial } from './auth-model.ts';

/** The non-root users. Each has a role with the same name. */
export const names = ['ann', 'bob', 'cyd'];

export class AuthFixture {
  readonly machine = new StateMachine();

  as(caller: Caller | undefined, command: Command): Outcome {
    const index = this.machine.appliedIndex + 1;
    const encoded = encodeCommand({ origin: { member: 7n, boot: 1, seq: index }, command, caller });
    const [applied] = this.machine.apply({ index, term: 1, kind: 'commands', payload: packCommands([encoded]) });
    return applied?.outcome as Outcome;
  }

  /** Returns a caller with current credentials. */
  caller(user: string): Caller {
    return { user, since: this.machine.users.user(user)?.since ?? 0 };
  }

  by(user: string, command: Command): Outcome {
    return this.as(this.caller(user), command);
  }
}

/** Returns the changes that create the users and enable authentication. */
export function setUp(): readonly AuthChange[] {
  const roots = [authChange('addUser', { user: 'root' }), authChange('grantRole', { user: 'root', role: 'root' })];
  const others = names.flatMap((user) => [
    authChange('addUser', { user }),
    authChange('addRole', { role: user }),
    authChange('grantRole', { user, role: user }),
  ]);
  return [...roots, ...others, authChange('enable', { secret: bytes('key') })];
}

/** Runs one seed and throws on a violation. Returns the numbers of allowed and denied requests. */
export function runAuthModel(seed: number): { readonly allowed: number; readonly denied: number } {
  const prng = new Prng(seed, 'ruled');
  const probePrng = new Prng(seed, 'asking');
  const fixture = new AuthFixture();
  const { machine } = fixture;
  const model = new Model();
  let [allowed, denied] = [0, 0];
  const step = (caller: Caller | undefined, command: Command): void => {
    const digest = machine.digest();
    const expected = model.apply(command, 1, caller);
    const actual = toModelOutcome(fixture.as(caller, command));
    const isDenied = [expected, actual].some(isDenial);
    const label = `seed ${seed}: ${command.type} of ${caller?.user}: ${show(actual)}, must be ${show(expected)}`;
    if (!isEqual(actual, expected)) fail(isDenied ? 'A1' : 'K2', label);
    if (isDenied && machine.digest() !== digest) fail('A2', `${label}, and it changed the state`);
    if (isDenied) denied++;
    else allowed++;
  };
  /** Checks the authorization of a request without executing it. */
  const probe = (caller: Caller | undefined, request: Command | Range): void => {
    const { authorizer } = machine;
    const isRead = request.type === 'range';
    const expected = model.users.denial(caller, isRead ? txn([], [request]) : request, (id) => model.keysOf(id));
    const actual = isRead
      ? authorizer.checkRead(caller, request)
      : runToCompletion(authorizer.checkCommand(caller, request));
    if (actual !== expected) {
      fail('A1', `seed ${seed}: ${request.type} of ${caller?.user}: ${actual}, must be ${expected}: ${show(request)}`);
    }
    if (actual === undefined) allowed++;
    else denied++;
  };
  for (const change of setUp()) step(internalCaller, change);
  for (let i = 0; i < 250; i++) {
    if (prng.chance(0.2)) step(fixture.caller(prng.chance(0.8) ? 'root' : prng.pick(names)), randomChange(prng));
    else step(randomCaller(prng, fixture), randomCommandWithoutAlarm(prng, machine));
    for (let n = 0; n < 3; n++) probe(randomCaller(probePrng, fixture), randomCommand(probePrng, machine, 1));
    probe(randomCaller(probePrng, fixture), range(probePrng.pick(KEYS), probePrng.pick(ENDS)));
    // Attach enough keys for the lease to enter the authorizer's cache.
    if (i % 100 === 50) for (let n = 0; n < 70; n++) step(fixture.caller('root'), put(`a${n}`, '', { lease: 1n }));
  }
  return { allowed, denied };
}

/** Checks that the lease permission cache is invalidated when another user attaches a key. */
export function checkLeaseCacheInvalidation(): void {
  const fixture = new AuthFixture();
  for (const change of setUp()) fixture.as(internalCaller, change);
  const grant = (role: string, key: string): unknown =>
    fixture.by(
      'root',
      authChange('grantPermission', { role, key: bytes(key), rangeEnd: bytes(`${key}~`), access: 'readWrite' }),
    );
  for (const [role, key] of ['ann a', 'bob a', 'bob b'].map((words) => words.split(' ') as [string, string])) {
    grant(role, key);
  }
  const expectOutcome = (outcome: Outcome, shouldSucceed: boolean, label: string): void => {
    if (outcome.ok !== shouldSucceed) fail('A1', `${label}: ${show(outcome)}`);
  };
  expectOutcome(fixture.by('ann', { type: 'grant', id: 1n, ttlMs: 60_000 }), true, 'ann grants a lease');
  for (let i = 0; i < 200; i++) {
    expectOutcome(fixture.by('ann', put(`a${i}`, '', { lease: 1n })), true, 'ann attaches her own key');
  }
  expectOutcome(fixture.by('bob', put('b', '', { lease: 1n })), true, 'bob, who may write all its keys, attaches his');
  expectOutcome(fixture.by('ann', put('a', '', { lease: 1n })), false, 'ann attaches a key after bob did');
  expectOutcome(fixture.by('ann', { type: 'revoke', id: 1n }), false, 'ann revokes the lease');
  fixture.by('bob', del('b'));
  expectOutcome(fixture.by('ann', put('a', '', { lease: 1n })), true, 'ann attaches a key after bob deleted his');
  expectOutcome(fixture.by('root', put('c', '', { lease: 1n })), true, 'root, which is not checked, attaches a key');
  expectOutcome(fixture.by('ann', put('a', '', { lease: 1n })), false, 'ann attaches a key after root did');
  fixture.by('root', del('c'));
  fixture.as(internalCaller, authChange('disable'));
  fixture.by('bob', put('b', '', { lease: 1n }));
  fixture.as(internalCaller, authChange('enable'));
  expectOutcome(
    fixture.by('ann', put('a', '', { lease: 1n })),
    false,
    'ann attaches a key after bob attached one while auth was disabled',
  );
}

function randomCaller(prng: Prng, fixture: AuthFixture): Caller | undefined {
  if (prng.chance(0.03)) return undefined;
  const caller = fixture.caller(prng.pick([...names, 'root']));
  // Occasionally use credentials from a wrong auth revision.
  return prng.chance(0.05) ? { ...caller, since: Math.max(0, caller.since + prng.pick([-1, 1])) } : caller;
}

function randomCommandWithoutAlarm(prng: Prng, machine: StateMachine): Command {
  const command = randomCommand(prng, machine, 1);
  // An active alarm would block most later commands.
  return command.type === 'alarm' ? { ...command, action: 'deactivate' } : command;
}

function randomChange(prng: Prng): AuthChange {
  const [user, role] = [prng.pick(names), prng.pick(names)];
  const range = { key: bytes(prng.pick(KEYS)), rangeEnd: bytes(prng.pick(ENDS)) };
  const roll = prng.below(100);
  if (roll < 55) return authChange('grantPermission', { role, ...range, access: prng.pick(accessTypes) });
  if (roll < 70) return authChange('revokePermission', { role, ...range });
  if (roll < 78) return authChange('grantRole', { user, role });
  if (roll < 84) return authChange('revokeRole', { user, role });
  if (roll < 90) return authChange('changePassword', { user, secret: bytes('other') });
  if (roll < 92) return authChange(prng.pick(['deleteUser', 'deleteRole'] as const), { user, role });
  if (roll < 95) return authChange(prng.pick(['addUser', 'addRole'] as const), { user, role });
  return authChange(roll < 96 ? 'disable' : 'enable', { secret: bytes('key') });
}
