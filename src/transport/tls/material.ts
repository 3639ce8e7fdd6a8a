/**
 * Loads the certificates, keys, CAs and revocation lists (CRLs) of the client or peer ports from the files that etcd's
 * flags name, and verifies them before they are used. Both kinds of port have the same flags but for a `prefix`:
 * `--cert-file` is for the client ports, and `--peer-cert-file` for the peer ports. A member also dials its peers. It
 * then presents `--peer-client-cert-file` if that is set, and otherwise the certificate with which it listens.
 */
import { constants, type KeyObject, type X509Certificate } from 'node:crypto';
import { mkdir, stat, writeFile } from 'node:fs/promises';
import { dirname } from 'node:path';
import { createSecureContext, type SecureContext, type SecureContextOptions } from 'node:tls';
import { assert } from '../../base/assert.ts';
import { type Identity, readCertificates, readIdentity } from '../../credentials/pem.ts';
import { newSelfSigned } from './authority.ts';
import { defaultCipherList } from './ciphers.ts';
import { trustOptions } from './context.ts';
import { readRevokedSerials } from './crl.ts';
import { fileLoader, type Sources } from './files.ts';
import { isAllowed } from './names.ts';
import { TlsConfigError, type TlsSettings } from './settings.ts';
import { explainRejection, type Role, verifyCertificate } from './verify.ts';

export interface TlsMaterial {
  /** For incoming connections. */
  readonly incoming: SecureContextOptions;
  /** For connections to other members. */
  readonly outgoing: SecureContext;
  /** Expiry times, by the flag that names the file. */
  readonly expiryTimesMs: ReadonlyMap<string, number>;
  /** Why others may reject these certificates. */
  readonly warnings: readonly string[];
  /** Set if the member issues its own certificates: the name that all members have, and the CAs' keys by subject. */
  readonly issued?: { readonly serverName: string; readonly issuers: ReadonlyMap<string, KeyObject> };
}

/** A certificate that this member presents. */
interface OwnCertificate extends Identity {
  /** The flag and path of its file, for messages. */
  readonly name: string;
  readonly options: SecureContextOptions & { readonly cert: string };
  readonly context: SecureContext;
}

/**
 * Returns a function that reloads changed files. If `strict`, a certificate that no member can accept is an error, not
 * a warning.
 */
export function materialLoader(settings: TlsSettings, strict: boolean): () => Promise<TlsMaterial> {
  const { prefix, certFile } = settings;
  const paths = {
    [`${prefix}cert-file`]: certFile,
    [`${prefix}key-file`]: settings.keyFile,
    [`${prefix}trusted-ca-file`]: settings.caFile,
    [`${prefix}client-cert-file`]: settings.clientCertFile,
    [`${prefix}client-key-file`]: settings.clientKeyFile,
  };
  const load = fileLoader(paths, (sources) => parseMaterial(sources, settings, strict));
  return async () => {
    await createSelfSigned(settings).catch((error: Error) => {
      throw new TlsConfigError(`--${prefix}auto-tls: cannot make ${certFile}: ${error.message}`);
    });
    return await load();
  };
}

/** Loads the revoked serial numbers. The CRL is loaded separately, so a bad certificate cannot delay a revocation. */
export function revocationLoader({ prefix, crlFile }: TlsSettings): () => Promise<ReadonlySet<bigint>> {
  return fileLoader({ [`${prefix || 'client-'}crl-file`]: crlFile }, async (sources) => {
    const [source] = sources.values();
    return source === undefined ? new Set() : await readRevokedSerials(source);
  });
}

/** The options of every connection, apart from the certificate. `ca` has the trusted CAs. */
export function sharedOptions(settings: TlsSettings, ca: string | undefined): SecureContextOptions {
  const { minVersion, maxVersion, ciphers = defaultCipherList() } = settings;
  // Session tickets cost a fifth of a handshake, and gRPC clients do not use them.
  // Renegotiation could replace a certificate after it has been verified.
  const secureOptions = constants.SSL_OP_NO_TICKET | constants.SSL_OP_NO_RENEGOTIATION;
  return { ...trustOptions(ca), minVersion, maxVersion, ciphers, secureOptions };
}

async function parseMaterial(sources: Sources, settings: TlsSettings, strict: boolean): Promise<TlsMaterial> {
  const { prefix } = settings;
  const caSource = sources.get(`${prefix}trusted-ca-file`);
  const cas = caSource && readCertificates(caSource);
  const shared = sharedOptions(settings, cas?.pem);
  const server = loadOwnCertificate(sources, prefix, shared);
  assert(server !== undefined, 'TLS settings must name a certificate and a key');
  const client = loadOwnCertificate(sources, `${prefix}client-`, shared);
  const expiryTimesMs = new Map([[`${prefix}cert-file`, Math.min(...server.chain.map(expiryMs))]]);
  // During a rotation the file also holds the old CA, whose expiry is harmless, so the latest one counts.
  if (cas !== undefined) expiryTimesMs.set(`${prefix}trusted-ca-file`, Math.max(...cas.list.map(expiryMs)));
  if (client !== undefined) expiryTimesMs.set(`${prefix}client-cert-file`, Math.min(...client.chain.map(expiryMs)));
  const warnings = settings.selfSigned === undefined ? await verifyOwn(server, 'server', settings, strict) : [];
  if (prefix === 'peer-' && settings.requiresClientCert) {
    warnings.push(...(await verifyOwn(client ?? server, 'client', settings, strict)));
  }
  return {
    incoming: server.options,
    outgoing: (client ?? server).context,
    expiryTimesMs,
    warnings: [...new Set(warnings)],
  };
}

function loadOwnCertificate(
  sources: Sources,
  prefix: string,
  shared: SecureContextOptions,
): OwnCertificate | undefined {
  const [cert, key] = [sources.get(`${prefix}cert-file`), sources.get(`${prefix}key-file`)];
  if (cert === undefined || key === undefined) return undefined;
  const identity = readIdentity(cert, key);
  const options = { ...shared, cert: identity.cert, key: identity.key };
  try {
    return { ...identity, name: cert.name, options, context: createSecureContext(options) };
  } catch (error) {
    throw new TlsConfigError(`${cert.name}: ${explainRejection(error as Error, identity.chain[0], 'server').reason}`);
  }
}

/**
 * Verifies a certificate of this member as the other end would, and returns warnings if that may reject it. Other
 * members are assumed to have the same CA file and allowed names. Which CAs clients trust is unknown, so on a client
 * port an untrusted issuer is no reason for a warning.
 */
async function verifyOwn(own: OwnCertificate, role: Role, settings: TlsSettings, strict: boolean): Promise<string[]> {
  // Cipher suites restrict only the key type of the server.
  const options = role === 'server' ? own.options : { ...own.options, ciphers: undefined };
  const rejection = await verifyCertificate(options, role);
  const isClientPort = settings.prefix === '';
  if (isClientPort) {
    if (rejection === undefined || rejection.kind === 'untrusted') return [];
    return [`${own.name}: clients may reject this certificate: ${rejection.reason}`];
  }
  if (strict && rejection?.kind === 'defect') {
    throw new TlsConfigError(`${own.name}: other members would reject this certificate: ${rejection.reason}`);
  }
  if (rejection === undefined && isAllowed(own.chain[0], settings)) return [];
  const flag = settings.namesAllowed.length > 0 ? '--peer-cert-allowed-cn' : '--peer-cert-allowed-hostname';
  const reason = rejection?.reason ?? `it does not match ${flag}; add its name on all members`;
  return [`${own.name}: other members may reject this certificate: ${reason}`];
}

function expiryMs({ validTo }: X509Certificate): number {
  return Date.parse(validTo);
}

/** Creates the certificate and key of --auto-tls, unless both exist. Loading reports any other read error. */
async function createSelfSigned({ selfSigned: request, certFile, keyFile }: TlsSettings): Promise<void> {
  if (request === undefined) return;
  if (!(await isMissing(certFile)) && !(await isMissing(keyFile))) return;
  const { cert, key } = newSelfSigned('leasehold', request.hosts, request.days, Date.now());
  await mkdir(dirname(certFile), { recursive: true, mode: 0o700 });
  await writeFile(keyFile, key, { mode: 0o600 });
  await writeFile(certFile, cert);
}

function isMissing(path: string): Promise<boolean> {
  return stat(path).then(
    () => false,
    ({ code }: NodeJS.ErrnoException) => code === 'ENOENT' || code === 'ENOTDIR',
  );
}
