/** Loads the TLS files that the flags name, and prints why connections failed. */
import { readFileSync } from 'node:fs';
import { clusterTls, type NamedTlsOptions } from '../../client/transport/tls.ts';
import {
  type ClientCredentials,
  type ClusterFile,
  ClusterFileError,
  describeExposure,
  readClusterFile,
} from '../../credentials/cluster-file.ts';
import { ClusterAuthority } from '../../transport/tls/cluster-authority.ts';
import { type MemberFile, toMemberFile } from '../../transport/tls/member-file.ts';
import { badArgs } from './exit.ts';
import type { FlagValues } from './global-flags.ts';
import type { Sink } from './output/output.ts';

/** Reads --cluster-file, if it is given. Throws an `Exit` if it cannot be used. */
export function loadClusterFile(values: FlagValues): ClusterFile | undefined {
  const source = values.text('cluster-file');
  return source === '' ? undefined : withUsageError(() => readClusterFile(source));
}

/** Like `loadClusterFile`, but undefined unless it is a member's file. */
export function loadMemberFile(values: FlagValues): MemberFile | undefined {
  const file = loadClusterFile(values);
  return file?.json['member'] === undefined ? undefined : withUsageError(() => toMemberFile(file));
}

/** By the secrets that have signed them. */
const rootCredentials = new Map<string, ClientCredentials>();

/** Whoever has a member's file can issue any certificate, so it stands for root, whom no change of users locks out. */
function withRootCredentials(file: MemberFile): Pick<ClusterFile, 'label' | 'client'> {
  const { secrets } = file.member;
  const issue = (): ClientCredentials => ClusterAuthority.forClients(secrets).issueClient('root', undefined);
  return {
    label: file.label,
    client: { ...file.client, ...rootCredentials.getOrInsertComputed(secrets.join(), issue) },
  };
}

function withUsageError<T>(read: () => T): T {
  try {
    return read();
  } catch (error) {
    throw error instanceof ClusterFileError ? badArgs(`--cluster-file: ${error.message}`) : error;
  }
}

/**
 * Returns undefined if no flag enables TLS, in which case only `https://` endpoints use it. `prefix` selects a set of
 * flags, such as `dest-`. Throws an `Exit` if a file cannot be read.
 */
export function loadTlsOptions(values: FlagValues, prefix = ''): NamedTlsOptions | undefined {
  const label = (name: string): string => `--${prefix}${name} ${values.text(`${prefix}${name}`)}`.trim();
  const readFlagFile = (name: string): Buffer | undefined => {
    const path = values.text(`${prefix}${name}`);
    if (path === '') return undefined;
    try {
      return readFileSync(path);
    } catch (error) {
      // Node's message lacks the path if the file is a directory.
      const { message, path: reportedPath } = error as NodeJS.ErrnoException;
      throw badArgs(`--${prefix}${name}: ${message}${reportedPath === undefined ? ` '${path}'` : ''}`);
    }
  };
  const [ca, cert, key] = [readFlagFile('cacert'), readFlagFile('cert'), readFlagFile('key')];
  if ((cert === undefined) !== (key === undefined)) {
    throw badArgs(`--${prefix}cert and --${prefix}key must be given together`);
  }
  const file = prefix === '' && ca === undefined ? loadClusterFile(values) : undefined;
  if (file !== undefined) {
    const memberFile = loadMemberFile(values);
    const tls = clusterTls(memberFile === undefined ? file : withRootCredentials(memberFile));
    return { ...tls, ...(cert === undefined || key === undefined ? {} : { cert, key }) };
  }
  const skipVerify = prefix === '' && values.isOn('insecure-skip-tls-verify');
  const isEnabled = ca !== undefined || cert !== undefined || skipVerify || !values.isOn(`${prefix}insecure-transport`);
  // SRV records can be forged, so the certificate must name the domain that the user gave.
  const serverName = prefix === '' && !values.isOn('insecure-discovery') ? values.text('discovery-srv') : '';
  if (!isEnabled && serverName === '') return undefined;
  return {
    names: { ca: label('cacert'), cert: label('cert'), key: label('key') },
    ...(serverName === '' ? {} : { serverName }),
    ...(ca === undefined ? {} : { ca }),
    ...(cert === undefined || key === undefined ? {} : { cert, key }),
    ...(skipVerify ? { verify: false } : {}),
  };
}

/** Like `loadTlsOptions`, but a command that runs for long follows a rotation of the cluster file. */
export function loadSecurity(
  values: FlagValues,
  sink: Sink,
): { readonly tls: NamedTlsOptions | undefined; readonly currentTls?: () => NamedTlsOptions } {
  const tls = loadTlsOptions(values);
  if (tls === undefined || values.text('cluster-file') === '' || values.text('cacert') + values.text('cert') !== '') {
    return { tls };
  }
  const exposure = describeExposure(values.text('cluster-file'));
  if (exposure !== undefined) printReason(sink, `Warning: ${exposure}`);
  let latest = tls;
  const currentTls = (): NamedTlsOptions => {
    try {
      latest = loadTlsOptions(values) ?? latest;
    } catch {
      // The file may be in the middle of a copy.
    }
    return latest;
  };
  return { tls, currentTls };
}

const printedReasons = new WeakMap<Sink, string>();

/** Prints why connecting failed, unless each of the semicolon-separated causes in `reason` has already been printed. */
export function printReason(sink: Sink, reason: string): void {
  const before = printedReasons.get(sink) ?? '';
  if (reason.split('; ').every((part) => before.includes(part))) return;
  printedReasons.set(sink, `${before}${reason}\n`);
  sink.err(`${reason}\n`);
}
