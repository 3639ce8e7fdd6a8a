/** Makes OpenSSL trust every certificate in a CA file, as Go does. By default chains must end at a self-signed root. */
import type { SecureContext, SecureContextOptions, Server } from 'node:tls';

/** Options that trust the given PEM certificates, or Node's CAs if there are none. */
export function trustOptions(ca: string | undefined): SecureContextOptions {
  return ca === undefined ? {} : { ca, allowPartialTrustChain: true };
}

/**
 * `tls.Server` drops `allowPartialTrustChain` from its options, so the flag is set on the context that
 * it has created. If Node renames that field, chains without a root are rejected; nothing more is accepted.
 */
export function setServerContext(server: Server, options: SecureContextOptions): void {
  server.setSecureContext(options);
  if (options.allowPartialTrustChain === true) {
    (server as { _sharedCreds?: SecureContext })._sharedCreds?.context.setAllowPartialTrustChain?.();
  }
}
