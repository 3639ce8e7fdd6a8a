/** The key files of --auth-token: which ones a start takes, and what it says of the others. */
import { generateKeyPairSync, type KeyObject } from 'node:crypto';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { jwtOf } from '../../src/ops/config-token.ts';
import { tokenKeysOf } from '../../src/server/token-keys.ts';
import type { JwtKeys } from '../../src/services/auth/jwt.ts';
import { newAuthority } from '../../src/tls/authority.ts';
import { tempDir } from '../support/temp.ts';

const home = tempDir('leasehold-keys-');

function pair(name: string, keys: { readonly privateKey: KeyObject; readonly publicKey: KeyObject }): void {
  writeFileSync(join(home, name), keys.privateKey.export({ type: 'pkcs8', format: 'pem' }));
  writeFileSync(join(home, `${name}.pub`), keys.publicKey.export({ type: 'spki', format: 'pem' }));
}
pair('rsa', generateKeyPairSync('rsa', { modulusLength: 2048 }));
pair('other', generateKeyPairSync('rsa', { modulusLength: 2048 }));
pair('short', generateKeyPairSync('rsa', { modulusLength: 1024 }));
pair('p256', generateKeyPairSync('ec', { namedCurve: 'P-256' }));
pair('ed', generateKeyPairSync('ed25519'));
// A certificate on P-256 with its key.
const { cert, key } = newAuthority('CA', 10, Date.now());
writeFileSync(join(home, 'cert'), cert);
writeFileSync(join(home, 'cert.key'), key);
writeFileSync(join(home, 'secret'), 'any bytes');
writeFileSync(join(home, 'empty'), '');

/** `options`: as after `jwt,`, with file names of this folder. */
async function keysOf(options: string): Promise<JwtKeys> {
  const settings = jwtOf(`jwt,${options.replace(/(key=)/g, `$1${home}/`)}`, []);
  if (settings === undefined) throw new Error('no settings');
  return await tokenKeysOf(settings);
}

test.each([
  ['sign-method=RS256,pub-key=rsa.pub,priv-key=rsa', true],
  ['sign-method=PS512,priv-key=rsa', true],
  ['sign-method=RS384,pub-key=rsa.pub', false],
  ['sign-method=ES256,pub-key=cert,priv-key=cert.key', true],
  ['sign-method=ES256,pub-key=cert', false],
  ['sign-method=EdDSA,priv-key=ed', true],
  ['sign-method=HS256,priv-key=secret', true],
  ['sign-method=HS256,priv-key=secret,pub-key=rsa.pub', true],
])('%s: taken', async (options, signs) => {
  expect((await keysOf(options)).signing !== undefined).toBe(signs);
});

test.each([
  ['sign-method=RS256,priv-key=none', 'priv-key=HOME/none: there is no such file'],
  ['sign-method=RS256,priv-key=rsa,pub-key=none', 'pub-key=HOME/none: there is no such file'],
  ['sign-method=RS256,priv-key=rsa.pub', 'priv-key=HOME/rsa.pub: it holds no private key in PEM that can be read'],
  ['sign-method=RS256,pub-key=secret', 'pub-key=HOME/secret: it holds no public key in PEM that can be read'],
  ['sign-method=RS256,pub-key=rsa', 'pub-key=HOME/rsa: it holds a private key; name the file of the public one'],
  [
    'sign-method=RS256,priv-key=rsa,pub-key=other.pub',
    'HOME/other.pub and HOME/rsa are not of one pair; leave pub-key out',
  ],
  [
    'sign-method=RS256,priv-key=p256',
    'priv-key=HOME/p256: its key is of kind prime256v1, and sign-method=RS256 needs rsa',
  ],
  [
    'sign-method=ES384,pub-key=cert',
    'pub-key=HOME/cert: its key is of kind prime256v1, and sign-method=ES384 needs secp384r1',
  ],
  ['sign-method=HS256,priv-key=empty', 'priv-key=HOME/empty: it is empty; write a secret into it'],
])('%s: refused', async (options, why) => {
  await expect(keysOf(options)).rejects.toThrow(`--auth-token: ${why.replaceAll('HOME', home)}`);
});

test('a key that is too short for its method is refused before the first login', async () => {
  await expect(keysOf('sign-method=PS512,priv-key=short')).rejects.toThrow(/short cannot sign with PS512: /);
});
