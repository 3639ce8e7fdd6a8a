/** Loads the key files of --auth-token, and checks that they match the signing method and each other. */
import { createPrivateKey, createPublicKey, createSecretKey, type KeyObject } from 'node:crypto';
import { readFile } from 'node:fs/promises';
import { createSignature, type JwtKeys } from '../api/auth/jwt.ts';
import type { JwtSettings, SignMethod } from '../config/auth-token.ts';
import { StartupError } from '../startup-error.ts';

/** OpenSSL's curve name for each signing method. */
const curves: Readonly<Record<string, string>> = { ES256: 'prime256v1', ES384: 'secp384r1', ES512: 'secp521r1' };

/** Throws a `StartupError`. */
export async function loadTokenKeys(settings: JwtSettings): Promise<JwtKeys> {
  const { signMethod, publicKeyFile, privateKeyFile, ttlMs } = settings;
  const publicBytes = await readKeyFile('pub-key', publicKeyFile);
  const privateBytes = await readKeyFile('priv-key', privateKeyFile);
  if (signMethod.startsWith('HS')) {
    // An empty secret would let anyone sign tokens.
    if (privateBytes === undefined || privateBytes.length === 0) {
      throw new StartupError(`--auth-token: priv-key=${privateKeyFile}: the file is empty; it must contain a secret`);
    }
    const secret = createSecretKey(privateBytes);
    return { signMethod, signing: secret, verifying: secret, ttlMs };
  }
  const signing =
    privateBytes &&
    parseKey('priv-key', privateKeyFile, () => checkKeyType(createPrivateKey(privateBytes), signMethod));
  const publicKey =
    publicBytes && parseKey('pub-key', publicKeyFile, () => checkKeyType(parsePublicKey(publicBytes), signMethod));
  const verifying = signing === undefined ? publicKey : createPublicKey(signing);
  if (verifying === undefined) throw new StartupError('--auth-token: no key is specified; add priv-key=FILE');
  if (publicKey?.equals(verifying) === false) {
    throw new StartupError(`--auth-token: ${publicKeyFile} and ${privateKeyFile} are not a key pair; omit pub-key`);
  }
  const keys = { signMethod, signing, verifying, ttlMs };
  if (signing !== undefined) {
    await createSignature(keys, '').catch(({ message }: Error) => {
      throw new StartupError(`--auth-token: ${privateKeyFile} cannot sign with ${signMethod}: ${message}`);
    });
  }
  return keys;
}

async function readKeyFile(option: string, path: string | undefined): Promise<Buffer | undefined> {
  if (path === undefined) return undefined;
  return await readFile(path).catch(({ code, message }: NodeJS.ErrnoException) => {
    const reason = code === 'ENOENT' ? 'there is no such file' : code === 'EACCES' ? 'permission denied' : message;
    throw new StartupError(`--auth-token: ${option}=${path}: ${reason}`);
  });
}

function parseKey(option: string, path: string | undefined, parse: () => KeyObject): KeyObject {
  try {
    return parse();
  } catch (error) {
    const { message } = error as Error;
    const kind = option === 'pub-key' ? 'public' : 'private';
    // OpenSSL's messages give neither the cause nor a fix.
    const reason = message.startsWith('error:') ? `the file has no valid PEM ${kind} key` : message;
    throw new StartupError(`--auth-token: ${option}=${path}: ${reason}`);
  }
}

/** Also accepts a certificate. Unlike Node, rejects a private key, which a verify-only member should not have. */
function parsePublicKey(bytes: Buffer): KeyObject {
  if (/-----BEGIN ([^-]*)-----/.exec(bytes.toString('latin1'))?.[1]?.endsWith('PRIVATE KEY') === true) {
    throw new Error('the file contains a private key; specify the public key');
  }
  return createPublicKey(bytes);
}

function checkKeyType(key: KeyObject, signMethod: SignMethod): KeyObject {
  const { asymmetricKeyType: type, asymmetricKeyDetails: details } = key;
  const kind = type === 'ec' ? details?.namedCurve : type;
  const expected = signMethod === 'EdDSA' ? 'ed25519' : (curves[signMethod] ?? 'rsa');
  if (kind === expected) return key;
  throw new Error(`the key type is ${kind}, but sign-method=${signMethod} needs ${expected}`);
}
