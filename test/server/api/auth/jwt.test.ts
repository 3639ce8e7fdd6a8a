/** Tests issuing and verifying JSON Web Tokens, and their use in requests. */
import { createSecretKey, generateKeyPairSync, type KeyObject, sign } from 'node:crypto';
import { describe, expect, onTestFinished, test } from 'vitest';
import { authChange } from '../../../../src/core/store/commands/auth-change.ts';
import { internalCaller } from '../../../../src/core/store/commands/caller.ts';
import type { User } from '../../../../src/core/store/records/auth-record.ts';
import { Jwt, type JwtKeys } from '../../../../src/server/api/auth/jwt.ts';
import { Logins } from '../../../../src/server/api/auth/logins.ts';
import { Tokens } from '../../../../src/server/api/auth/tokens.ts';
import { wire } from '../../../../src/server/api/wire/messages.ts';
import type { SignMethod } from '../../../../src/server/config/auth-token.ts';
import { FakeMember } from '../fake-member.ts';
import { bytes, Fixture } from '../wire-client.ts';

const rsa = generateKeyPairSync('rsa', { modulusLength: 2048 });
const ec = (namedCurve: string) => generateKeyPairSync('ec', { namedCurve });
const pairs: Readonly<Record<SignMethod, { readonly privateKey: KeyObject; readonly publicKey: KeyObject }>> = {
  ...{ RS256: rsa, RS384: rsa, RS512: rsa, PS256: rsa, PS384: rsa, PS512: rsa },
  ...{ ES256: ec('P-256'), ES384: ec('P-384'), ES512: ec('P-521') },
  ...{ HS256: secret('a'), HS384: secret('b'), HS512: secret('c') },
  EdDSA: generateKeyPairSync('ed25519'),
};
const methods = Object.keys(pairs) as SignMethod[];

function secret(text: string) {
  const key = createSecretKey(Buffer.from(text));
  return { privateKey: key, publicKey: key };
}

function createKeys(signMethod: SignMethod, ttlMs = 60_000): JwtKeys {
  const { privateKey, publicKey } = pairs[signMethod];
  return { signMethod, signing: privateKey, verifying: publicKey, ttlMs };
}

const settings = { enabled: true, revision: 9, tokenKey: Buffer.from('key') };
const ann = { name: 'änn', hash: Buffer.from(''), withoutPassword: false, since: 7, roles: [] };
const users = { settings, user: (name: string) => (name === 'zoe' ? undefined : { ...ann, name }) };
const text = (part: object): string => Buffer.from(JSON.stringify(part)).toString('base64url');

/** Creates a token as an external issuer with the RS256 key would. */
function externalToken(claims: object, header: object = { alg: 'RS256', typ: 'JWT' }): string {
  const signed = `${text(header)}.${text(claims)}`;
  return `${signed}.${sign('sha256', Buffer.from(signed), rsa.privateKey).toString('base64url')}`;
}

describe('a token', () => {
  test.each(methods)('signed with %s is valid only unmodified and with the same key and method', async (method) => {
    const nowMs = 1_000_500;
    const token = await new Jwt(createKeys(method), () => nowMs).issue(settings, ann);
    const [header = '', claims = ''] = token.split('.').map((part) => Buffer.from(part, 'base64url').toString());
    expect(JSON.parse(header)).toEqual({ alg: method, typ: 'JWT' });
    expect(JSON.parse(claims)).toEqual({ username: 'änn', revision: 9, exp: 1_060, since: 7, by: expect.any(String) });
    const reader = new Jwt({ ...createKeys(method), signing: undefined }, () => nowMs);
    expect(reader.read(users, token)).toEqual({ user: 'änn', since: 7 });
    for (const other of methods.filter((one) => one !== method)) {
      expect(new Jwt(createKeys(other), () => nowMs).read(users, token), other).toBe(undefined);
    }
    const parts = token.split('.').map((part) => Buffer.from(part, 'base64url'));
    for (const [at, part] of parts.entries()) {
      for (const byte of [0, part.length >> 1, part.length - 1]) {
        const changed = parts.map((one) => Buffer.from(one));
        (changed[at] as Buffer)[byte] = (part[byte] as number) ^ 1;
        const other = changed.map((one) => one.toString('base64url')).join('.');
        expect(reader.read(users, other), `part ${at}, byte ${byte}`).toBe(undefined);
      }
    }
    for (const invalid of ['', '.', '..', 'a.b.c', token.slice(0, -9), `${token}.a`, token.replace(/[^.]*$/, '')]) {
      expect(reader.read(users, invalid), invalid).toBe(undefined);
    }
  });

  test('cannot choose its verification algorithm', () => {
    const reader = new Jwt(createKeys('RS256'));
    const claims = text({ username: 'root', revision: 9 });
    expect(reader.read(users, `${text({ alg: 'none' })}.${claims}.`)).toBe(undefined);
    expect(reader.read(users, `${text({ alg: 'none' })}.${claims}.AA`)).toBe(undefined);
    // The token is signed with the public key as an HMAC secret.
    const known = createSecretKey(Buffer.from(rsa.publicKey.export({ type: 'spki', format: 'pem' })));
    const forger = new Jwt({ signMethod: 'HS256', signing: known, verifying: known, ttlMs: 60_000 });
    return forger.issue(settings, ann).then((token) => expect(reader.read(users, token)).toBe(undefined));
  });

  test('needs a name and a revision, and is valid only between nbf and exp', () => {
    let nowMs = 100_000;
    const reader = new Jwt(createKeys('RS256'), () => nowMs);
    const user = { username: 'ann', revision: 9 };
    const read = (claims: object): unknown => {
      const caller = reader.read(users, externalToken(claims));
      return typeof caller === 'object' ? caller.user : caller;
    };
    expect([read(user), read({ ...user, exp: 101 }), read({ ...user, nbf: 100 })]).toEqual(['ann', 'ann', 'ann']);
    expect([read({ ...user, exp: 100 }), read({ ...user, nbf: 101 }), read({ ...user, exp: '101' })]).toEqual([
      undefined,
      undefined,
      undefined,
    ]);
    for (const invalid of [
      { username: 'ann' },
      { revision: 9 },
      { ...user, username: '' },
      { ...user, revision: '9' },
      [],
    ]) {
      expect(read(invalid), JSON.stringify(invalid)).toBe(undefined);
    }
    expect(reader.read(users, externalToken(user, { alg: 'RS512' }))).toBe(undefined);
    const token = externalToken({ ...user, exp: 101 });
    expect(reader.read(users, token)).toBeDefined();
    nowMs = 101_000;
    expect(reader.read(users, token)).toBe(undefined);
  });

  test('is signed once for identical claims, and not without the private key', async () => {
    const jwt = new Jwt(createKeys('PS256'), () => 1_000);
    const same = await Promise.all([ann, ann, { ...ann, name: 'bob' }, ann].map((user) => jwt.issue(settings, user)));
    // The salt of PS256 makes two signatures of one text differ.
    expect([same[1], same[3]]).toEqual([same[0], same[0]]);
    expect(same.map((token) => jwt.read(users, token))).toMatchObject(
      ['änn', 'änn', 'bob', 'änn'].map((user) => ({ user })),
    );
    const verifier = new Jwt({ ...createKeys('PS256'), signing: undefined });
    await expect(verifier.issue(settings, ann)).rejects.toMatchObject({
      code: 'Unknown',
      message: 'auth: token signing attempted with verify-only key',
    });
  });
});

describe('callers with tokens', () => {
  test('stay authenticated until their password changes or, with an external token, until any auth change', async () => {
    const member = new FakeMember();
    const logins = new Logins(member, { tokenTtlMs: 300_000, bcryptCost: 4, tokenKeys: createKeys('RS256') });
    const fixture = await Fixture.start({ member, logins });
    onTestFinished(() => fixture.stop());
    const client = fixture.client();
    const change = (...[action, fields]: Parameters<typeof authChange>): void => {
      expect(member.apply(authChange(action, fields), internalCaller)).toMatchObject({ ok: true });
    };
    const hash = await logins.passwords.hash('pw', { address: '', user: '' });
    change('addUser', { user: 'root', secret: hash });
    change('grantRole', { user: 'root', role: 'root' });
    change('enable', { secret: bytes('key') });
    const request = wire.PutRequest.encode({ key: bytes('k'), value: bytes('v') });
    const put = async (token: string): Promise<string> => {
      const response = await client.raw('/etcdserverpb.KV/Put', request, { token });
      return 'code' in response ? response.text : 'OK';
    };
    const { users } = member.state;
    const login = { name: 'root', password: 'pw' };
    const path = '/etcdserverpb.Auth/Authenticate';
    const { token: own } = await client.call(path, wire.AuthenticateRequest, wire.AuthenticateResponse, login);
    const simple = new Tokens(member.header().clusterId, 300_000).issue(users.settings, users.user('root') as User);
    const external = externalToken({ username: 'root', revision: users.settings.revision });
    expect(await Promise.all([own, simple, external].map(put))).toEqual(['OK', 'OK', 'OK']);
    change('addUser', { user: 'ann', secret: hash });
    expect(await Promise.all([own, simple].map(put))).toEqual(['OK', 'OK']);
    expect(await put(external)).toMatch('invalid auth token');
    expect(await put(externalToken({ username: 'zoe', revision: 100 }))).toMatch('permission denied');
    expect(await put(externalToken({ username: '', revision: 100, since: 0 }))).toMatch('invalid auth token');
    expect(await put(`${external}x`)).toMatch('invalid auth token');
    change('changePassword', { user: 'root', secret: hash });
    for (const token of [own, simple]) expect(await put(token)).toMatch('invalid auth token');
    expect(await put(externalToken({ username: 'root', revision: users.settings.revision }))).toBe('OK');
    const { token: again } = await client.call(path, wire.AuthenticateRequest, wire.AuthenticateResponse, login);
    expect(await put(again)).toBe('OK');
    change('disable');
    change('enable', { secret: bytes('another key') });
    expect(await put(again)).toMatch('invalid auth token');
    expect(fixture.bugs).toEqual([]);
  });
});
