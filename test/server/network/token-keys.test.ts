/** Loading and validating the key files of --auth-token. */
import { generateKeyPairSync, type KeyObject } from 'node:crypto';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import type { JwtKeys } from '../../../src/server/api/auth/jwt.ts';
import { parseAuthToken } from '../../../src/server/config/auth-token.ts';
import { loadTokenKeys } from '../../../src/server/network/token-keys.ts';
import { newAuthority } from '../../../src/transport/tls/authority.ts';
import { tempDir } from '../../support/temp.ts';

const home = tempDir('leasehold-keys-');

function writeKeyPair(name: string, keys: { readonly privateKey: KeyObject; readonly publicKey: KeyObject }): void {
  writeFileSync(join(home, name), keys.privateKey.export({ type: 'pkcs8', format: 'pem' }));
  writeFileSync(join(home, `${name}.pub`), keys.publicKey.export({ type: 'spki', format: 'pem' }));
}
writeKeyPair('rsa', generateKeyPairSync('rsa', { modulusLength: 2048 }));
writeKeyPair('other', generateKeyPairSync('rsa', { modulusLength: 2048 }));
writeKeyPair('short', generateKeyPairSync('rsa', { modulusLength: 1024 }));
writeKeyPair('p256', generateKeyPairSync('ec', { namedCurve: 'P-256' }));
writeKeyPair('ed', generateKeyPairSync('ed25519'));
// A certificate on P-256 with its key.
const { cert, key } = newAuthority('CA', 10, Date.now());
writeFileSync(join(home, 'cert'), cert);
writeFileSync(join(home, 'cert.key'), key);
writeFileSync(join(home, 'secret'), 'any bytes');
writeFileSync(join(home, 'empty'), '');

/** `options` is the text after `jwt,`, with file names relative to the test directory. */
async function loadKeys(options: string): Promise<JwtKeys> {
  const settings = parseAuthToken(`jwt,${options.replace(/(key=)/g, `$1${home}/`)}`, []);
  if (settings === undefined) throw new Error('no settings');
  return await loadTokenKeys(settings);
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
])('%s is accepted', async (options, signs) => {
  expect((await loadKeys(options)).signing !== undefined).toBe(signs);
});

test.each([
  ['sign-method=RS256,priv-key=none', 'priv-key=HOME/none: there is no such file'],
  ['sign-method=RS256,priv-key=rsa,pub-key=none', 'pub-key=HOME/none: there is no such file'],
  ['sign-method=RS256,priv-key=rsa.pub', 'priv-key=HOME/rsa.pub: the file has no valid PEM private key'],
  ['sign-method=RS256,pub-key=secret', 'pub-key=HOME/secret: the file has no valid PEM public key'],
  ['sign-method=RS256,pub-key=rsa', 'pub-key=HOME/rsa: the file contains a private key; specify the public key'],
  ['sign-method=RS256,priv-key=rsa,pub-key=other.pub', 'HOME/other.pub and HOME/rsa are not a key pair; omit pub-key'],
  [
    'sign-method=RS256,priv-key=p256',
    'priv-key=HOME/p256: the key type is prime256v1, but sign-method=RS256 needs rsa',
  ],
  [
    'sign-method=ES384,pub-key=cert',
    'pub-key=HOME/cert: the key type is prime256v1, but sign-method=ES384 needs secp384r1',
  ],
  ['sign-method=HS256,priv-key=empty', 'priv-key=HOME/empty: the file is empty; it must contain a secret'],
])('%s is rejected', async (options, message) => {
  await expect(loadKeys(options)).rejects.toThrow(`--auth-token: ${message.replaceAll('HOME', home)}`);
});

test('a key that is too short for its method is rejected at startup', async () => {
  await expect(loadKeys('sign-method=PS512,priv-key=short')).rejects.toThrow(/short cannot sign with PS512: /);
});
