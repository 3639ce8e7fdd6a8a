/** The TLS configuration of the client ports or the peer ports. material.ts reads the files. */

export type TlsVersion = 'TLSv1.2' | 'TLSv1.3';

export interface TlsSettings {
  /** Prefix of the flags: '' for clients, 'peer-' between members. */
  readonly prefix: '' | 'peer-';
  readonly certFile: string;
  readonly keyFile: string;
  /** The certificate and key for outgoing connections; undefined: `certFile` and `keyFile`. */
  readonly clientCertFile: string | undefined;
  readonly clientKeyFile: string | undefined;
  /** Trusted CAs; undefined: those of Node. */
  readonly caFile: string | undefined;
  readonly crlFile: string | undefined;
  /** Whether incoming connections must present a certificate. The CRL and the allow lists require it. */
  readonly requiresClientCert: boolean;
  /** A subject alternative name must match one of these; empty: no restriction. */
  readonly hostsAllowed: readonly string[];
  /** The common name must equal one of these; empty: no restriction. */
  readonly namesAllowed: readonly string[];
  /** Whether a member's certificate is checked against the hosts of that member's peer URLs. */
  readonly verifiesMemberHosts: boolean;
  /** Creates a self-signed certificate if there is none, and disables verification. */
  readonly selfSigned: { readonly hosts: readonly string[]; readonly days: number } | undefined;
  readonly minVersion: TlsVersion;
  readonly maxVersion: TlsVersion;
  /** An OpenSSL cipher list; undefined: Node's default. */
  readonly ciphers: string | undefined;
}

/** A TLS file or value that cannot be used. The message names the file, the cause and the remedy. */
export class TlsConfigError extends Error {}
