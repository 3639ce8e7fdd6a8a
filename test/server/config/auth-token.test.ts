/** Parsing of --auth-token. */
import { expect, test } from 'vitest';
import { readConfig } from '../../../src/server/config/config.ts';

test('simple tokens are the default', () => {
  for (const flags of [[], ['--auth-token=simple'], ['--auth-token='], ['--auth-token=simple,ttl=5m']]) {
    const result = readConfig(flags, {});
    expect(result).toMatchObject({ config: { jwt: undefined, warnings: [] } });
  }
});

test('jwt takes a signing method, key files and a TTL', () => {
  const result = readConfig(['--auth-token=jwt,pub-key=a.pem,sign-method=ES256,kid=7'], {});
  const jwt = { signMethod: 'ES256', publicKeyFile: 'a.pem', privateKeyFile: undefined, ttlMs: 300_000 };
  const warnings = ['--auth-token: kid has no effect: there is no such option'];
  expect(result).toMatchObject({ config: { jwt, warnings } });
});

test.each([
  ['paseto', '"paseto" is neither simple nor jwt'],
  ['jwt', 'sign-method is missing; use one of RS256, RS384,'],
  ['jwt,sign-method=none,priv-key=a', 'sign-method "none" is not known; use one of RS256, RS384,'],
  ['jwt,sign-method=RS256', 'sign-method=RS256 needs a key; add priv-key=FILE'],
  ['jwt,sign-method=HS256,pub-key=a', 'sign-method=HS256 needs a key; add priv-key=FILE'],
  ['jwt,sign-method=HS256,priv-key=a,ttl=soon', 'ttl "soon" is not a duration of at least 1s; write it as 5m'],
  ['jwt,ttl=1s,ttl=2s', 'ttl is set twice'],
  ['jwt,ttl', '"ttl" is not an option of the form name=value, such as ttl=5m'],
])('--auth-token=%s is rejected', (text, message) => {
  const line = expect.stringContaining(`leasehold: --auth-token (from ETCD_AUTH_TOKEN): ${message}`);
  expect(readConfig([], { ETCD_AUTH_TOKEN: text })).toEqual({ type: 'error', exitCode: 1, line });
});
