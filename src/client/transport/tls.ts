/** Converts the library's TLS options into options of `node:tls`. */
import { readFileSync } from 'node:fs';
import { isIP } from 'node:net';
import { createSecureContext, type SecureContext } from 'node:tls';
import { type ClusterFile, memberServerName, serverNameOfEpoch } from '../../credentials/cluster-file.ts';
import { type Identity, PemError, type PemSource, readCertificates, readIdentity } from '../../credentials/pem.ts';
import { invalidArgument, LeaseError } from '../errors.ts';

/** TLS: how to verify members, and the client's own certificate. */
export interface TlsOptions {
  /** PEM certificates of the root or intermediate CAs that issue members' certificates; Node's CAs by default. */
  readonly ca?: Uint8Array | string;
  /** The client's own PEM certificate, followed by any intermediate CAs. */
  readonly cert?: Uint8Array | string;
  /** The unencrypted PEM private key of `cert`. */
  readonly key?: Uint8Array | string;
  /** Server name in the members' certificates, if it is not the endpoint's host. */
  readonly serverName?: string;
  /** False accepts any server certificate, so that anyone can impersonate a member. */
  readonly verify?: boolean;
  /**
   * Called when a certificate prevents a connection, once per endpoint and cause. Useful with watches, which retry
   * without a timeout.
   */
  readonly onCertificateError?: (message: string) => void;
}

/** The name of each option in error messages. */
type OptionNames = Readonly<Record<'ca' | 'cert' | 'key', string>>;

/** `leasectl` sets `names`, so that error messages name its flags and files instead of the library's options. */
export interface NamedTlsOptions extends TlsOptions {
  readonly names?: OptionNames;
}

export interface ClientTls {
  readonly secureContext: SecureContext;
  readonly rejectUnauthorized: boolean;
  readonly serverName: string | undefined;
  readonly identity: Identity | undefined;
  readonly optionNames: OptionNames;
}

const libraryOptionNames: OptionNames = { ca: 'tls.ca', cert: 'tls.cert', key: 'tls.key' };

/** Throws `invalid_argument` for a certificate or key that cannot be used. */
export function loadClientTls(options: NamedTlsOptions = {}): ClientTls {
  const { ca, cert, key, serverName, verify, names = libraryOptionNames } = options;
  if ((cert === undefined) !== (key === undefined)) throw invalidArgument('tls.cert and tls.key must be set together');
  const rejectUnauthorized = verify !== false;
  try {
    const trusted = ca === undefined ? grpcDefaultCas() : { name: names.ca, data: ca };
    const identity =
      cert === undefined || key === undefined
        ? undefined
        : readIdentity({ name: names.cert, data: cert }, { name: names.key, data: key });
    const secureContext = createSecureContext({
      cert: identity?.cert,
      key: identity?.key,
      ciphers: process.env['GRPC_SSL_CIPHER_SUITES'],
      ...(trusted && rejectUnauthorized ? { ca: readCertificates(trusted).pem, allowPartialTrustChain: true } : {}),
    });
    return { secureContext, rejectUnauthorized, serverName, identity, optionNames: names };
  } catch (cause) {
    const { message } = cause as Error;
    const text = cause instanceof PemError ? message : `cannot set up TLS (${names.ca}, ${names.cert}): ${message}`;
    throw new LeaseError('invalid_argument', text, { cause });
  }
}

/** grpc-js reads its environment variables only when it creates the secure context itself. */
function grpcDefaultCas(): PemSource | undefined {
  const name = 'GRPC_DEFAULT_SSL_ROOTS_FILE_PATH';
  const path = process.env[name];
  return path ? { name: `${name}: ${path}`, data: readFileSync(path) } : undefined;
}

/**
 * Returns the server name to send to `host`. A proxy may route by it, so the name that all members of a cluster file
 * share is only verified. An IP address is not a valid server name, so a placeholder is sent for it.
 */
export function sentServerName(host: string, serverName: string | undefined): string {
  if (serverName !== undefined && !serverName.endsWith(memberServerName)) return serverName;
  return isIP(host) === 0 ? host : (serverName ?? 'localhost');
}

/** The TLS options with which a client reaches the members of the file. */
export function clusterTls({
  label,
  client: { ca, cert, key, epoch },
}: Pick<ClusterFile, 'label' | 'client'>): NamedTlsOptions {
  const name = `the cluster file (${label})`;
  return { ca, cert, key, serverName: serverNameOfEpoch(epoch), names: { ca: name, cert: name, key: name } };
}
