/**
 * Reads what every cluster file has: the members' addresses and a client's credentials. A member's file has its secrets
 * too (`transport/tls/member-file.ts`). No message quotes a credential.
 */
import { createHash } from 'node:crypto';
import { chmodSync, readFileSync, statSync } from 'node:fs';
import { isIP } from 'node:net';

export const clusterFileVariable = 'LEASEHOLD_CLUSTER_FILE';
/**
 * The endpoints of the temporary cluster of `leasehold-cluster`. Loaders of `.env` files fill or overwrite the usual
 * variables, which would lead tests to a real cluster. So while this one is set, no other variable names a cluster.
 */
export const temporaryEndpointsVariable = 'LEASEHOLD_TEMPORARY_ENDPOINTS';
/** Every member's certificates have this name, wherever it runs. */
export const memberServerName = 'member.leasehold.internal';

/**
 * A file's *epoch* counts its *start-overs*, in which `leasehold init --start-over` replaces a lost cluster. A member's
 * certificates have the names of all epochs up to its own, so a client that asks for its file's epoch refuses a member
 * that missed a start-over.
 */
export function serverNameOfEpoch(epoch = 0): string {
  return epoch === 0 ? memberServerName : `epoch-${epoch}.${memberServerName}`;
}

export const clusterFileFormat = 1;
/** The label of a file whose contents were given instead of its path. */
export const givenTextLabel = 'the given text';

/** The message names the cause and the remedy. */
export class ClusterFileError extends Error {}

export interface ListedMember {
  readonly name: string;
  /** As in the file: a host, with or without the client port. */
  readonly address: string;
  /** Without brackets. */
  readonly host: string;
  readonly clientUrl: string;
  /** Its port follows the client port. */
  readonly peerUrl: string;
}

export interface ClientCredentials {
  readonly ca: string;
  readonly cert: string;
  readonly key: string;
  /** The epoch that members must have reached. Only a start-over by release 0.6 sets it, as that kept the same CA. */
  readonly epoch?: number;
}

export interface ClusterFile {
  /** Its path, or a description. */
  readonly label: string;
  /** Sorted by name. */
  readonly members: readonly ListedMember[];
  readonly client: ClientCredentials;
  /** The whole file. */
  readonly json: Readonly<Record<string, unknown>>;
}

const defaultPort = 2379;
const bytesMax = 1024 * 1024;
export const copyAgainRemedy = 'copy the file from `leasehold init` again';
const readErrors: Readonly<Record<string, string>> = {
  ENOENT: 'there is no such file; check the path, or create the file with `leasehold init`',
  EACCES: 'permission denied; make this user its owner',
};

/** By path. A pipe can be read only once. */
const pipedTexts = new Map<string, string>();

/** Whether a value is the contents of a file instead of its path, for platforms that provide only variables. */
export function isFileContents(source: string): boolean {
  return /^\s*["']?\s*\{|[\n"]/.test(source) || source.length > 1_000;
}

/** `source` is a path, or the contents. Throws a `ClusterFileError`. */
export function readClusterFile(source: string): ClusterFile {
  if (isFileContents(source)) return parseClusterFile(source, givenTextLabel);
  try {
    const stats = statSync(source);
    if (stats.isDirectory() || stats.size > bytesMax) {
      throw new ClusterFileError(`${source} is not a cluster file; name member.json or client.json`);
    }
    const text = pipedTexts.get(source) ?? decodeFile(readFileSync(source));
    if (!stats.isFile()) pipedTexts.set(source, text);
    return parseClusterFile(text, source);
  } catch (error) {
    if (error instanceof ClusterFileError) throw error;
    const { code = '', message } = error as NodeJS.ErrnoException;
    throw new ClusterFileError(`${source}: ${readErrors[code] ?? message}`);
  }
}

/** Windows PowerShell writes redirected output in UTF-16, with a byte order mark. */
function decodeFile(bytes: Buffer): string {
  const mark = bytes.toString('hex', 0, 2);
  return new TextDecoder(mark === 'fffe' ? 'utf-16le' : mark === 'feff' ? 'utf-16be' : 'utf-8').decode(bytes);
}

/**
 * Returns a warning if every user of this machine can read or write the file. There is none on Windows, which has no
 * such mode, or on a read-only mount, where containers get their secrets with that mode and cannot change it.
 */
export function describeExposure(source: string): string | undefined {
  if (isFileContents(source) || process.platform === 'win32') return undefined;
  const stats = statSync(source, { throwIfNoEntry: false });
  if (stats?.isFile() !== true || (stats.mode & 0o006) === 0 || isOnReadOnlyMount(source, stats.mode)) return undefined;
  return `${source} is secret, but open to all users; run chmod 600 on it`;
}

/** Sets the mode that the file already has. Unlike `access`, `chmod` reports a read-only mount to any user. */
function isOnReadOnlyMount(path: string, mode: number): boolean {
  try {
    chmodSync(path, mode);
    return false;
  } catch (error) {
    return (error as NodeJS.ErrnoException).code === 'EROFS';
  }
}

/** Throws a `ClusterFileError`. */
export function parseClusterFile(text: string, label: string): ClusterFile {
  const json = parseObject(text.replace(/^\uFEFF/, ''), label);
  const { format, members, client } = json;
  if (typeof format !== 'number' || client === undefined) {
    throw new ClusterFileError(`${label} is not a cluster file; create one with \`leasehold init\``);
  }
  if (format !== clusterFileFormat) throw new ClusterFileError(`${label} has the format ${format}; upgrade leasehold`);
  const credentials = readSection(json, 'client', label) as unknown as ClientCredentials;
  try {
    const list = parseMembers(isObject(members) ? listEntries(text, members) : []);
    return { label, members: list, client: credentials, json };
  } catch (error) {
    throw new ClusterFileError(`${label}: "members": ${(error as Error).message}`);
  }
}

/**
 * `JSON.parse` keeps only the last of two equal names, so a copied line would silently replace a member. This finds
 * repeated names in the text, and lists them twice, so that `parseMembers` rejects them.
 */
function listEntries(
  text: string,
  members: Readonly<Record<string, unknown>>,
): readonly (readonly [string, unknown])[] {
  const [, lines = ''] = /"members"\s*:\s*\{([^}]*)\}/.exec(text) ?? [];
  const names = [...lines.matchAll(/"([\w.-]+)"\s*:/g)].map(([, name = '']) => name);
  const repeated = names.filter((name, index) => names.indexOf(name) < index);
  return [...Object.entries(members), ...repeated.map((name) => [name, members[name]] as const)];
}

function parseObject(text: string, label: string): Readonly<Record<string, unknown>> {
  try {
    const json: unknown = JSON.parse(text);
    return isObject(json) ? json : {};
  } catch (error) {
    // In base64, a JSON object begins with "ew" or "ey".
    if (/^\s*e[wy][\w+/=\s-]{20,}$/.test(text)) {
      throw new ClusterFileError(`${label} is encoded in base64; decode it, for example with base64 -d`);
    }
    // The parser's message can quote the text, which has secrets, so only its position is used.
    const position = /at position (\d+)/.exec((error as Error).message)?.[1];
    const where = position === undefined ? '' : ` in line ${text.slice(0, Number(position)).split('\n').length}`;
    const cause = text.trim() === '' ? 'is empty' : `is truncated, or has invalid JSON${where}`;
    throw new ClusterFileError(`${label} ${cause}; correct it, or ${copyAgainRemedy}`);
  }
}

function isObject(value: unknown): value is Readonly<Record<string, unknown>> {
  return typeof value === 'object' && value !== null && !Array.isArray(value);
}

/** Adds a checksum to a part of the file that must not be edited. */
export function sealSection(section: object): object {
  const fields = Object.entries(section).sort(([a], [b]) => (a < b ? -1 : 1));
  return { ...section, checksum: createHash('sha256').update(JSON.stringify(fields)).digest('hex').slice(0, 16) };
}

/** Returns a sealed part of the file. Throws a `ClusterFileError` unless it is intact. */
export function readSection(json: ClusterFile['json'], name: string, label: string): Readonly<Record<string, unknown>> {
  const section = json[name];
  const { checksum, ...fields } = isObject(section) ? section : {};
  if (checksum === (sealSection(fields) as { readonly checksum: string }).checksum) return fields;
  throw new ClusterFileError(`${label}: "${name}" is damaged or was edited; ${copyAgainRemedy}`);
}

/** Parses pairs of a name and `host` or `host:port`. Throws a `ClusterFileError`. */
export function parseMembers(entries: readonly (readonly [string, unknown])[]): readonly ListedMember[] {
  if (entries.length === 0) throw new ClusterFileError('no member is listed; give each a name and a host');
  const members = entries.map(([name, address]) => parseMember(name, address));
  const owners = new Map<string, string>();
  for (const [index, { name, clientUrl, peerUrl }] of members.entries()) {
    if (members.findIndex((other) => other.name === name) < index) {
      throw new ClusterFileError(`${name} is listed twice; give each member its own name`);
    }
    for (const url of [clientUrl, peerUrl].map((each) => each.replace('//localhost:', '//127.0.0.1:'))) {
      const owner = owners.get(url);
      if (owner !== undefined) {
        const remedy =
          'a member uses its port and the next one, so give them other hosts, or ports such as 2379 and 2381';
        throw new ClusterFileError(
          `${owner} and ${name} would both listen at ${url.slice('https://'.length)}; ${remedy}`,
        );
      }
      owners.set(url, name);
    }
  }
  return members.sort((a, b) => (a.name < b.name ? -1 : 1));
}

function parseMember(name: string, address: unknown): ListedMember {
  if (!/^\w[\w.-]{0,62}$/.test(name)) {
    throw new ClusterFileError(`${JSON.stringify(name)} is not a member name; use up to 63 letters, digits, - and _`);
  }
  const text = typeof address === 'string' ? address.trim() : '';
  // A bare IPv6 address does not match, and is then the host as a whole.
  const [, hostText = text, portText = `${defaultPort}`] = /^(\[.*\]|[^:]*)(?::(\d+))?$/.exec(text) ?? [];
  const [host, port] = [parseHostName(hostText), Number(portText)];
  if (host === undefined || port < 1 || port > 65_534) {
    const remedy =
      'write a host that the others can reach, with an optional port, such as db1.example or 10.0.0.1:2379';
    throw new ClusterFileError(`the address of ${name}, ${JSON.stringify(address)}, is not valid; ${remedy}`);
  }
  const origin = `https://${isIP(host) === 6 ? `[${host}]` : host}`;
  return { name, address: text, host, clientUrl: `${origin}:${port}`, peerUrl: `${origin}:${port + 1}` };
}

/** Returns a host name or IP address in its usual form, or undefined if it is neither or is a wildcard address. */
export function parseHostName(text: string): string | undefined {
  const host = text.replace(/^\[(.*)\]$/, '$1').toLowerCase();
  const isWildcardOrScoped = /^[0.:]*$|%/.test(host);
  if (isIP(host) !== 0) return isWildcardOrScoped ? undefined : host;
  const isDnsName = /^([\w-]{1,63}\.)*[\w-]{1,63}\.?$/.test(host) && host.length < 255;
  // A name that ends in a number is an invalid IP address.
  return isDnsName && !/(^|\.)\d+\.?$/.test(host) ? host : undefined;
}
