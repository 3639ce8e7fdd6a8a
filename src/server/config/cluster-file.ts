/** Reads --cluster-file, and derives the defaults of the address and TLS flags from it. */
import { isIP } from 'node:net';
import {
  ClusterFileError,
  describeExposure,
  isFileContents,
  type ListedMember,
  readClusterFile,
} from '../../credentials/cluster-file.ts';
import { foundUntilMs, type MemberFile, toMemberFile } from '../../transport/tls/member-file.ts';
import { ConfigError } from './error.ts';
import { isMarkedFounded } from './founded-marker.ts';
import { isLocal, parseUrls, unreachableReason } from './urls.ts';
import type { FlagValues } from './values.ts';

export interface ClusterFileConfig {
  /** Undefined if a variable has the contents. */
  readonly path: string | undefined;
  /** As they were at the start. */
  readonly contents: MemberFile;
  readonly foundUntilMs: number;
  /** This member's name, and the peer URL that it advertises. */
  readonly name: string;
  readonly url: string;
  /** The hosts of all URLs that it advertises. */
  readonly advertisedHosts: readonly string[];
  /** By name, including this member. */
  readonly peerUrls: ReadonlyMap<string, string>;
}

const flag = 'cluster-file';
const certificateFlags = ['', 'peer-'].flatMap((prefix) =>
  ['cert-file', 'key-file', 'trusted-ca-file'].map((name) => prefix + name),
);
const replacedFlags = [
  ...certificateFlags,
  ...'peer-client-cert-file peer-client-key-file discovery-endpoints discovery-token discovery-srv'.split(' '),
];

/** Returns undefined without the flag. Otherwise it sets defaults in `values`. Throws a `ConfigError`. */
export function applyClusterFile(values: FlagValues): ClusterFileConfig | undefined {
  const source = values.text(flag);
  if (source === '') return undefined;
  const replaced = replacedFlags.find((each) => values.text(each) !== '');
  if (replaced !== undefined) throw new ConfigError(replaced, `cannot be combined with --${flag}; remove it`);
  const contents = readMemberFile(values, source);
  const self = findSelf(values, contents);
  values.setDefaults(flagDefaults(contents, self));
  const [peerUrls, clientUrls] = ['initial-advertise-peer-urls', 'advertise-client-urls'].map((each) =>
    parseUrls(each, values.text(each)),
  ) as [ReturnType<typeof parseUrls>, ReturnType<typeof parseUrls>];
  const unreachable = peerUrls.map(unreachableReason).find((reason) => reason !== undefined);
  if (unreachable !== undefined) throw new ConfigError('initial-advertise-peer-urls', unreachable);
  const path = isFileContents(source) ? undefined : source;
  return {
    path,
    contents,
    foundUntilMs: isMarkedFounded(path, contents.member) ? 0 : foundUntilMs(contents),
    name: self.name,
    url: peerUrls[0]?.text ?? self.peerUrl,
    advertisedHosts: [...peerUrls, ...clientUrls].flatMap(({ host }) => (host === '' ? [] : [host])),
    peerUrls: new Map(contents.members.map(({ name, peerUrl }) => [name, peerUrl])),
  };
}

function readMemberFile(values: FlagValues, source: string): MemberFile {
  if (isFileContents(source) && values.sourceOf(flag) === `--${flag}`) {
    throw new ConfigError(
      flag,
      'takes a path, because other users can see arguments; put contents in LEASEHOLD_CLUSTER_FILE',
    );
  }
  try {
    const file = toMemberFile(readClusterFile(source));
    const exposure = describeExposure(source);
    if (exposure !== undefined) throw new ClusterFileError(exposure);
    return file;
  } catch (error) {
    throw error instanceof ClusterFileError ? new ConfigError(flag, error.message) : error;
  }
}

function findSelf(values: FlagValues, { members, label }: MemberFile): ListedMember {
  const self = members.find(({ name }) => name === values.text('name'));
  if (self !== undefined) return self;
  const names = members.map(({ name }) => name).join(', ');
  if (values.explicit('name') === undefined) {
    throw new ConfigError('name', `is required with --${flag}; use one of ${names}`);
  }
  throw values.invalid('name', `is not listed in ${label}; use one of ${names}, or add it to "members"`);
}

function flagDefaults(file: MemberFile, self: ListedMember): Readonly<Record<string, string>> {
  // The listed host may be a name, or the address of a NAT or a container's host. Certificates protect every interface.
  const isLoopback = isLocal(self) && (isIP(self.host) !== 0 || self.host === 'localhost');
  const toListenUrl = (url: string): string => (isLoopback ? url : url.replace(/\/\/.*:/, '//0.0.0.0:'));
  const list = file.members.map(({ name, peerUrl }) => `${name}=${peerUrl}`).join();
  return {
    'listen-client-urls': toListenUrl(self.clientUrl),
    'listen-peer-urls': toListenUrl(self.peerUrl),
    'advertise-client-urls': self.clientUrl,
    'initial-advertise-peer-urls': self.peerUrl,
    // Only `leasehold restore` uses these two.
    'initial-cluster': list,
    'initial-cluster-token': `${file.member.id} ${file.member.epoch}`,
    // These only turn mutual TLS on. `IssuedCertificates` takes the place of the files.
    ...Object.fromEntries(certificateFlags.map((each) => [each, file.label])),
    'client-cert-auth': 'true',
    'peer-skip-client-san-verification': 'true',
  };
}
