/**
 * Asks OpenSSL whether it accepts a certificate, and explains its errors. Node has no API for chain verification, so
 * the check is a TLS handshake in memory. It therefore applies exactly the rules of a real connection.
 */
import { X509Certificate } from 'node:crypto';
import { duplexPair } from 'node:stream';
import { connect, createServer, type SecureContextOptions, type TLSSocket } from 'node:tls';
import { isUntrusted } from '../../credentials/rejection.ts';
import { setServerContext } from './context.ts';

export type Role = 'server' | 'client';

export interface Rejection {
  /** `untrusted` depends on the verifier's CA file and `validity` on its clock. Every verifier rejects a `defect`. */
  readonly kind: 'untrusted' | 'validity' | 'defect';
  /** Cause and remedy. */
  readonly reason: string;
}

interface VerifyError {
  readonly code?: string | undefined;
  readonly message?: string;
  /** OpenSSL's text without its source location. */
  readonly reason?: string;
}

/** Verifies `options.cert` against `options.ca` for one role. Host names are not checked. Undefined if accepted. */
export async function verifyCertificate(
  options: SecureContextOptions & { readonly cert: string },
  role: Role,
): Promise<Rejection | undefined> {
  const error = await handshake(options, role).catch((thrown: Error) => thrown);
  return error && explainRejection(error, new X509Certificate(options.cert), role);
}

export function explainRejection(error: VerifyError, certificate: X509Certificate, role: Role): Rejection {
  const { code = '' } = error;
  if (code === 'DEPTH_ZERO_SELF_SIGNED_CERT' && !certificate.verify(certificate.publicKey)) {
    const cause = 'it has the same subject as its CA, so OpenSSL treats it as self-signed';
    return { kind: 'defect', reason: `${cause}; reissue it with a different subject` };
  }
  if (isUntrusted(code)) {
    const remedy = 'add its CA to the CA file, or append the intermediate CAs to the certificate';
    return { kind: 'untrusted', reason: `it is not issued by a trusted CA (${code}); ${remedy}` };
  }
  if (code === 'CERT_HAS_EXPIRED') {
    const which = Date.parse(certificate.validTo) <= Date.now() ? 'it' : 'a CA certificate in its chain';
    return { kind: 'validity', reason: `${which} has expired; renew it` };
  }
  if (code === 'CERT_NOT_YET_VALID') {
    return { kind: 'validity', reason: 'it or its CA is not valid yet; check the clocks' };
  }
  return { kind: 'defect', reason: describeDefect(error.reason ?? error.message ?? code, code, role) };
}

function describeDefect(text: string, code: string, role: Role): string {
  if (code === 'INVALID_PURPOSE') {
    const remedy = `reissue it with keyUsage digitalSignature and extendedKeyUsage ${role}Auth, from a CA that may issue these`;
    return `its key usage, or that of its CA, does not permit ${role} authentication; ${remedy}`;
  }
  if (/too (small|weak)/.test(text)) {
    return `its chain is too weak (${text}); reissue it with SHA-256 and keys of at least RSA 2048 or P-256`;
  }
  if (/no (shared|suitable|cipher)|handshake failure/.test(text)) {
    return `no handshake is possible (${text}); match --cipher-suites to its key type, or reissue it with keyUsage digitalSignature`;
  }
  return `OpenSSL rejects it (${text}); reissue it so that "openssl verify -purpose ssl${role}" accepts it`;
}

/** Both ends use `options`. Only the end opposite to `role` verifies. */
async function handshake(options: SecureContextOptions, role: Role): Promise<VerifyError | undefined> {
  const server = createServer({ requestCert: role === 'client', rejectUnauthorized: false });
  setServerContext(server, options);
  const [serverEnd, socket] = duplexPair();
  const rejectUnauthorized = role === 'server';
  const client = connect({ ...options, socket, rejectUnauthorized, checkServerIdentity: () => undefined });
  const error = await new Promise<VerifyError | undefined>((resolve) => {
    client.on('error', resolve);
    if (role === 'server') client.on('secureConnect', () => resolve(undefined));
    server.on('tlsClientError', resolve);
    server.on('secureConnection', (secure: TLSSocket) => {
      secure.on('error', resolve);
      if (role === 'client') resolve(secure.authorized ? undefined : { code: String(secure.authorizationError) });
    });
    server.emit('connection', serverEnd);
  });
  // Sockets must not be destroyed from within OpenSSL's callbacks.
  setImmediate(() => {
    client.destroy();
    serverEnd.destroy();
  });
  return error;
}
