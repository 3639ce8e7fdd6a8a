/**
 * The files of a TLS listener: certificate, key, CAs and revocation list, read together and checked before they count. They are read again
 * every few seconds, by name, so that new ones count without a restart. Files that do not fit change nothing.
 */
import { constants, X509Certificate } from 'node:crypto';
import { mkdir, readFile, writeFile } from 'node:fs/promises';
import { dirname } from 'node:path';
import { type ConnectionOptions, createSecureContext, type SecureContextOptions } from 'node:tls';
import { selfSigned } from './authority.ts';
import { usualCipherList } from './ciphers.ts';
import { revokedSerials } from './revoked.ts';
import { TlsMistake, type TlsSettings } from './settings.ts';

export interface TlsMaterial {
  /** Ready for `createServer` and `setSecureContext`. */
  readonly context: SecureContextOptions;
  /** The same for connections that this side opens. */
  readonly calling: ConnectionOptions;
  /** Serial numbers. */
  readonly revoked: ReadonlySet<string>;
  /** When each file's certificates end, by the flag that names it. */
  readonly endsMs: ReadonlyMap<string, number>;
  /** Equal for equal files. */
  readonly texts: readonly string[];
}

/** Reads all files. Returns `last` if they are as they were then. Rejects with a `TlsMistake`. */
export async function readMaterial(settings: TlsSettings, last?: TlsMaterial): Promise<TlsMaterial> {
  const { prefix, certFile, keyFile, callerCertFile, callerKeyFile, caFile, crlFile } = settings;
  const { minVersion, maxVersion, ciphers } = settings;
  if (settings.selfSigned !== undefined)
    await makeUnlessThere(settings.selfSigned, certFile, keyFile).catch((error: Error) => {
      throw new TlsMistake(`--${prefix}auto-tls: cannot make ${certFile}: ${error.message}`);
    });
  const read = async (flag: string, path: string): Promise<Buffer> => {
    try {
      return await readFile(path);
    } catch (error) {
      const { code, message } = error as NodeJS.ErrnoException;
      const why = code === 'ENOENT' ? 'there is no such file' : code === 'EACCES' ? 'it may not be read' : message;
      throw new TlsMistake(`--${prefix}${flag}: ${path}: ${why}`);
    }
  };
  const [cert, key, ca, crl, callerCert, callerKey] = await Promise.all([
    read('cert-file', certFile),
    read('key-file', keyFile),
    caFile === undefined ? undefined : read('trusted-ca-file', caFile),
    crlFile === undefined ? undefined : read(prefix === '' ? 'client-crl-file' : 'crl-file', crlFile),
    callerCertFile === undefined ? undefined : read('client-cert-file', callerCertFile),
    callerKeyFile === undefined ? undefined : read('client-key-file', callerKeyFile),
  ]);
  const texts = [cert, key, ca, crl, callerCert, callerKey].map((file) => file?.toString('latin1') ?? '');
  // To look into them takes milliseconds.
  if (last?.texts.every((text, at) => text === texts[at]) === true) return last;
  const context: SecureContextOptions = {
    cert,
    key,
    minVersion,
    maxVersion,
    // Tickets cost a fifth of a handshake, and clients of gRPC do not use them.
    secureOptions: constants.SSL_OP_NO_TICKET,
    ...(ca === undefined ? {} : { ca }),
    ciphers: ciphers ?? usualCipherList(),
  };
  const calling: ConnectionOptions = {
    ...context,
    ...(callerCert === undefined ? {} : { cert: callerCert, key: callerKey }),
    ...(settings.selfSigned === undefined ? {} : { rejectUnauthorized: false }),
  };
  const attempt = <T>(flag: string, path: string, step: () => T): T => {
    try {
      return step();
    } catch (error) {
      const { message } = error as Error;
      const why = /key values mismatch/.test(message) ? `it does not fit to the key in ${keyFile}` : message;
      throw new TlsMistake(`--${prefix}${flag}: ${path}: ${why}`);
    }
  };
  attempt('cert-file', certFile, () => new X509Certificate(cert));
  if (ca !== undefined && caFile !== undefined) attempt('trusted-ca-file', caFile, () => new X509Certificate(ca));
  attempt('cert-file', certFile, () => createSecureContext(context));
  attempt('client-cert-file', callerCertFile ?? certFile, () => createSecureContext(calling));
  const revoked =
    crl === undefined || crlFile === undefined
      ? new Set<string>()
      : attempt(prefix === '' ? 'client-crl-file' : 'crl-file', crlFile, () => revokedSerials(crl));
  const endsMs = new Map([[`${prefix}cert-file`, Math.min(...endsOf(cert))]]);
  // New CAs are added to the old ones, which may end.
  if (ca !== undefined) endsMs.set(`${prefix}trusted-ca-file`, Math.max(...endsOf(ca)));
  if (callerCert !== undefined) endsMs.set(`${prefix}client-cert-file`, Math.min(...endsOf(callerCert)));
  return { context, calling, revoked, endsMs, texts };
}

/** The ends of all certificates in a PEM file, in milliseconds, but for those that TLS passes over because it cannot read them. */
function endsOf(file: Buffer): readonly number[] {
  const all = file.toString('latin1').matchAll(/-----BEGIN ([A-Z0-9 ]*CERTIFICATE)-----[^-]*-----END \1-----/g);
  return [...all].flatMap(([text]) => {
    try {
      return [Date.parse(new X509Certificate(text).validTo)];
    } catch {
      return [];
    }
  });
}

/** Both files or none: a certificate without its key is made anew. */
async function makeUnlessThere(
  { hosts, days }: NonNullable<TlsSettings['selfSigned']>,
  certFile: string,
  keyFile: string,
): Promise<void> {
  const there = await Promise.allSettled([readFile(certFile), readFile(keyFile)]);
  if (there.every(({ status }) => status === 'fulfilled')) return;
  const { cert, key } = selfSigned('leasehold', hosts, days, Date.now());
  await mkdir(dirname(certFile), { recursive: true, mode: 0o700 });
  await writeFile(keyFile, key, { mode: 0o600 });
  await writeFile(certFile, cert);
}
