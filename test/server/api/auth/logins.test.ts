/** Unit tests of simple tokens, password hashing and the password queue. */
import { setImmediate } from 'node:timers/promises';
import { Worker } from 'node:worker_threads';
import { describe, expect, test, vi } from 'vitest';
import { PasswordQueue } from '../../../../src/server/api/auth/password-queue.ts';
import { Passwords } from '../../../../src/server/api/auth/passwords.ts';
import { Tokens } from '../../../../src/server/api/auth/tokens.ts';

const settings = { enabled: true, revision: 9, tokenKey: Buffer.from('key') };
const ann = { name: 'änn', hash: Buffer.from(''), withoutPassword: false, since: 7, roles: [] };

describe('a token', () => {
  test('is valid on every member that has the key, and nowhere else', () => {
    const token = new Tokens(1n, 1_000).issue(settings, ann);
    expect(new Tokens(1n, 1_000_000).read(settings, token)).toEqual({ user: 'änn', since: 7 });
    expect(new Tokens(2n, 1_000).read(settings, token)).toBe(undefined);
    expect(new Tokens(1n, 1_000).read({ ...settings, tokenKey: Buffer.from('new') }, token)).toBe(undefined);
    const bytes = Buffer.from(token, 'base64url');
    for (let at = 0; at < bytes.length; at++) {
      const other = Buffer.from(bytes);
      other[at] = (other[at] as number) ^ 1;
      expect(new Tokens(1n, 1_000_000).read(settings, other.toString('base64url')), `byte ${at}`).toBe(undefined);
    }
    for (const none of ['', 'x', 'a.1', token.slice(0, 40)]) {
      expect(new Tokens(1n, 1).read(settings, none)).toBe(undefined);
    }
  });

  test('expires one TTL after its last use, and at once with its key', () => {
    let nowMs = 1_000_000;
    const tokens = new Tokens(1n, 10_000, () => nowMs);
    const token = tokens.issue(settings, ann);
    for (let i = 0; i < 5; i++) {
      nowMs += 9_000;
      expect(tokens.read(settings, token)?.user).toBe('änn');
    }
    expect(tokens.read({ ...settings, tokenKey: Buffer.from('new') }, token)).toBe(undefined);
    nowMs += 10_001;
    expect(tokens.read(settings, token)).toBe(undefined);
  });

  test('in use survives 12,000 other logins, and a snapshot that brings the same key', () => {
    let nowMs = 1_000_000;
    const tokens = new Tokens(1n, 10_000, () => nowMs);
    const token = tokens.issue(settings, ann);
    for (let round = 0; round < 3; round++) {
      nowMs += 9_000;
      for (let i = 0; i < 6_000 && round > 0; i++) tokens.read(settings, tokens.issue(settings, ann));
      expect(tokens.read({ ...settings, tokenKey: Buffer.from('key') }, token)?.user).toBe('änn');
    }
  });

  test('is neither revived by a stream nor extended by members that pass its last use around', async () => {
    let nowMs = 1_000_000;
    const [one, two] = [new Tokens(1n, 10_000, () => nowMs), new Tokens(1n, 10_000, () => nowMs + 3_000)];
    const token = one.issue(settings, ann);
    one.refresh(settings, token);
    for (let i = 0; i < 11; i++) {
      const [from, to] = i % 2 === 0 ? [one, two] : [two, one];
      await to.activity.merge(async () => {
        const table = from.activity.encode();
        nowMs += 1_000;
        return table;
      });
    }
    one.refresh(settings, token);
    expect([one.read(settings, token), two.read(settings, token)]).toEqual([undefined, undefined]);
    expect(two.activity.encode()).toHaveLength(0);
  });
});

describe('passwords', () => {
  const source = { address: 'a', user: 'ann' };

  test('match their own bcrypt hash only', async () => {
    const passwords = new Passwords(4);
    const hash = await passwords.hash('pw', source);
    expect(Buffer.from(hash).toString()).toMatch(/^\$2[ab]\$04\$.{53}$/);
    expect(await passwords.matches(hash, 'pw', source)).toBe(true);
    expect(await passwords.matches(hash, 'px', source)).toBe(false);
    expect(await passwords.matches(new Uint8Array(0), '', source)).toBe(false);
    expect(await passwords.matches(Buffer.from('no hash'), 'pw', source)).toBe(false);
    await expect(passwords.hash('p'.repeat(73), source)).rejects.toThrow('72 bytes');
    await expect(passwords.hash('p\0', source)).rejects.toThrow('zero byte');
  });

  test('are hashed in a worker thread', async () => {
    const posted = vi.spyOn(Worker.prototype, 'postMessage');
    await new Passwords(4).hash('pw', source);
    expect(posted).toHaveBeenCalledOnce();
    posted.mockRestore();
  });

  test('that are equal share one check, while guesses are limited', async () => {
    const passwords = new Passwords(4);
    const hash = await passwords.hash('pw', source);
    await setImmediate();
    const guesses = Array.from({ length: 20 }, (_, i) => passwords.matches(hash, `guess ${i}`, source).catch(String));
    const same = Array.from({ length: 100 }, () => passwords.matches(hash, 'pw', { ...source, address: 'b' }));
    expect(new Set(await Promise.all(same))).toEqual(new Set([true]));
    const results = await Promise.all(guesses);
    expect(results.filter((result) => result === false)).toHaveLength(8);
    expect(results.filter((result) => String(result).includes('too many requests'))).toHaveLength(12);
  });
});

describe('the password queue', () => {
  /** A queue of four threads. Records the order of checks, and how many ran at once. */
  function observedQueue() {
    const queue = new PasswordQueue(4);
    const seen = { order: [] as string[], running: 0, runningMax: 0 };
    const check = async (address: string, correct: boolean) => {
      seen.order.push(address);
      seen.runningMax = Math.max(seen.runningMax, ++seen.running);
      await setImmediate();
      seen.running--;
      return correct;
    };
    const logIn = (address: string, users: number, isCorrect = (_user: number) => true) =>
      Promise.all(
        Array.from({ length: users }, (_, i) =>
          queue.run({ address, user: `u${i}` }, () => check(address, isCorrect(i))).catch(({ message }) => message),
        ),
      );
    return { queue, seen, logIn };
  }
  const tooMany = 'etcdserver: too many requests';

  test('checks 500 users of one address on all threads, although some have a wrong password', async () => {
    const { seen, logIn } = observedQueue();
    const isCorrect = (user: number) => user >= 20 && user % 5 !== 0;
    expect(await logIn('nat', 500, isCorrect)).toEqual(Array.from({ length: 500 }, (_, i) => isCorrect(i)));
    expect(seen.runningMax).toBe(4);
  });

  test('serves another address ahead of a backlog, which is bounded', async () => {
    const { seen, logIn } = observedQueue();
    const [results] = await Promise.all([logIn('nat', 2_014), logIn('other', 1)]);
    expect(seen.order.indexOf('other')).toBeLessThan(6);
    expect(results.filter((result) => result === tooMany)).toHaveLength(10);
  });

  test('gives addresses with wrong passwords one thread in total, until one is correct', async () => {
    const { seen, logIn } = observedQueue();
    const guess = () => Promise.all(['a', 'b', 'c'].map((address) => logIn(address, 5, () => false)));
    await guess();
    seen.runningMax = 0;
    await guess();
    expect(seen.runningMax).toBe(1);
    await logIn('a', 10);
    expect(seen.runningMax).toBe(4);
  });

  test('drops the backlog of an address that fails for user after user, without locking it out', async () => {
    const { logIn } = observedQueue();
    const results = await logIn('nat', 500, () => false);
    expect(results.filter((result) => result === tooMany)).toHaveLength(500 - 32 - 8);
    await setImmediate();
    expect(new Set(await logIn('nat', 500))).toEqual(new Set([true]));
  });

  test('continues after checks that throw', async () => {
    const { queue, logIn } = observedQueue();
    for (let i = 0; i < 10; i++) {
      await expect(queue.run({ address: 'a', user: 'u0' }, () => Promise.reject(new Error('died')))).rejects.toThrow(
        'died',
      );
    }
    expect(await logIn('a', 1)).toEqual([true]);
  });
});
