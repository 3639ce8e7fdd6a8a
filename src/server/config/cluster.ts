/**
 * Parses and validates the flags that define the initial members. Validation is strict, because members that start with
 * different lists never form a cluster. Errors are returned instead of thrown: these flags apply only at the first
 * start, and only the data directory shows whether this is the first start.
 */

import { isIP } from 'node:net';
import { shell } from '../../base/shell.ts';
import { ConfigError } from './error.ts';
import { type ListenUrl, parseUrls, sameUrl, sameUrls, unreachableReason } from './urls.ts';
import { type FlagValues, splitList } from './values.ts';

/** An entry of --initial-cluster. */
export interface InitialMember {
  readonly name: string;
  /** At least one. */
  readonly peerUrls: readonly string[];
}

/** The `initial…` settings apply only at bootstrap, when the data directory is empty. */
export interface BootstrapConfig {
  /** Sorted by name; empty if the list cannot be read, or comes from discovery. */
  readonly initialCluster: readonly InitialMember[];
  /** This member's peer URLs, without those that other members could not reach. */
  readonly advertisePeerUrls: readonly string[];
  /** Why bootstrap must fail, in one line that names the flag and the fix. */
  readonly initialError: string | undefined;
  /**
   * Set if this member's listed and advertised URLs differ as text. Bootstrap fails unless they resolve to the same
   * addresses.
   */
  readonly initialUrlMismatch?: UrlMismatch | undefined;
  /** Logged at bootstrap. */
  readonly initialWarnings: readonly string[];
}

export interface UrlMismatch {
  readonly listed: readonly string[];
  readonly advertised: readonly string[];
  readonly errorMessage: string;
}

const flag = 'initial-cluster';
const advertiseFlag = 'initial-advertise-peer-urls';

/** `listenUrls` are this member's peer listen URLs. With `usesDiscovery`, the members come from discovery. */
export function readBootstrapConfig(
  values: FlagValues,
  name: string,
  listenUrls: readonly ListenUrl[],
  peerDial: ReadonlyMap<string, string>,
  usesDiscovery: boolean,
): BootstrapConfig {
  let members: readonly InitialMember[] = [];
  let advertisePeerUrls: readonly string[] = [];
  try {
    const list = values.text(flag);
    if (list !== '') members = parseInitialCluster(list, values.text('initial-cluster-state') === 'existing');
    const explicitUrls = parseUrls(advertiseFlag, values.text(advertiseFlag));
    const urls = explicitUrls.length > 0 ? explicitUrls : listenUrls.slice(0, 1);
    const self = { name, peerUrls: urls.map(({ text }) => text) };
    advertisePeerUrls = urls.filter((url) => unreachableReason(url) === undefined).map(({ text }) => text);
    if (list === '' && !usesDiscovery) members = [self];
    const sourceFlag = explicitUrls.length > 0 ? advertiseFlag : 'listen-peer-urls';
    const initialWarnings = checkReachable(urls, members.length > 1 || usesDiscovery, sourceFlag);
    for (const one of ['name', 'data-dir', 'initial-cluster-token']) checkStrayCharacters(values, one);
    const config = { initialCluster: members, advertisePeerUrls, initialError: undefined, initialWarnings };
    if (usesDiscovery) return config;
    const source = values.sourceOf(flag);
    const initialUrlMismatch = checkListed(self, members, source);
    checkPeerDial(peerDial, members);
    const evenSizeWarning = `${members.length} members tolerate no more failures than one fewer; use an odd number`;
    if (members.length % 2 === 0) initialWarnings.push(`${source}: ${evenSizeWarning}`);
    return { ...config, initialUrlMismatch };
  } catch (error) {
    if (!(error instanceof ConfigError)) throw error;
    const initialError = `${values.sourceOf(error.flag)}: ${error.message}`;
    return { initialCluster: members, advertisePeerUrls, initialError, initialWarnings: [] };
  }
}

/** Rejects stray quotes, whitespace and control characters, which often come from environment files and manifests. */
function checkStrayCharacters(values: FlagValues, flagName: string): void {
  const text = values.text(flagName);
  if (/^["']|["']$/.test(text)) throw values.invalid(flagName, 'has a leading or trailing quote; remove it');
  if (text !== text.trim()) throw values.invalid(flagName, 'has leading or trailing whitespace; remove it');
  if (/\p{Cc}/u.test(text)) throw values.invalid(flagName, 'has a control character; remove it');
}

/** A single member may advertise an unreachable address. It is only warned to change it before the cluster grows. */
function checkReachable(urls: readonly ListenUrl[], hasPeers: boolean, sourceFlag: string): string[] {
  const reason = urls.map(unreachableReason).find((each) => each !== undefined);
  if (reason === undefined) return [];
  if (hasPeers) throw new ConfigError(advertiseFlag, reason);
  return [`--${sourceFlag}: ${reason} in --${advertiseFlag} before other members join`];
}

/**
 * Parses `n1=http://host:port,…`. A repeated name is one member with several URLs. With `isJoining`, names may be
 * empty, as `etcdctl member add` prints them for members that have not started.
 */
export function parseInitialCluster(text: string, isJoining = false): readonly InitialMember[] {
  const members = new Map<string, string[]>();
  const seen: { readonly name: string; readonly url: ListenUrl }[] = [];
  for (const part of splitList(text)) {
    const { name, url } = parseMember(part, isJoining);
    const duplicate = seen.find((other) => sameUrl(other.url.text, url.text));
    if (duplicate?.name === name) continue;
    if (duplicate !== undefined) {
      throw new ConfigError(flag, `gives ${duplicate.name} and ${name} the same URL ${url.text}`);
    }
    seen.push({ name, url });
    members.set(name, [...(members.get(name) ?? []), url.text]);
  }
  const urlError = seen.map(({ url }) => unreachableReason(url)).find((reason) => reason !== undefined);
  if (urlError !== undefined && members.size > 1) throw new ConfigError(flag, urlError);
  return [...members].map(([name, peerUrls]) => ({ name, peerUrls })).sort((a, b) => (a.name < b.name ? -1 : 1));
}

function parseMember(part: string, isJoining: boolean): { readonly name: string; readonly url: ListenUrl } {
  const equals = part.indexOf('=');
  const isWellFormed = equals > 0 || (equals === 0 && isJoining);
  const [url] = isWellFormed ? parseUrls(flag, part.slice(equals + 1)) : [];
  if (url === undefined) throw new ConfigError(flag, `${JSON.stringify(part)} is not name=http://host:port`);
  return { name: part.slice(0, equals).trim(), url };
}

/** Throws unless `members` has this member at its advertised URLs. Returns a mismatch if only DNS can decide. */
function checkListed(
  { name, peerUrls: advertised }: InitialMember,
  members: readonly InitialMember[],
  flagSource: string,
): UrlMismatch | undefined {
  const self = members.find((member) => member.name === name);
  if (self === undefined) {
    const names = members.map((member) => member.name).join(', ');
    throw new ConfigError(flag, `does not include this member: --name is ${name}, the list has ${names}`);
  }
  if (sameUrls(self.peerUrls, advertised)) return undefined;
  const message = `says ${name} is at ${self.peerUrls.join(',')}, but this member advertises ${advertised.join(',')}`;
  const owner = members.find((member) => sameUrls(member.peerUrls, advertised));
  if (owner !== undefined) {
    throw new ConfigError(flag, `${message}, which is ${owner.name}; use ${shell`--name=${owner.name}`}`);
  }
  const errorMessage = `${message}; make it and --${advertiseFlag} (or --listen-peer-urls) agree`;
  if (![...self.peerUrls, ...advertised].some(hasHostName)) throw new ConfigError(flag, errorMessage);
  return { listed: self.peerUrls, advertised, errorMessage: `${flagSource}: ${errorMessage}` };
}

function hasHostName(url: string): boolean {
  return /^https?:/.test(url) && isIP(new URL(url).hostname.replace(/^\[|\]$/g, '')) === 0;
}

/** Parses --peer-dial or --peer-hints, `n2=http://host:port,…`. The names are checked against the member list later. */
export function parsePeerDial(text: string, flagName = 'peer-dial'): ReadonlyMap<string, string> {
  const dial = new Map<string, string>();
  for (const part of text === '' ? [] : text.split(',')) {
    const equals = part.indexOf('=');
    const name = part.slice(0, equals).trim();
    const [url] = equals < 0 ? [] : parseUrls(flagName, part.slice(equals + 1));
    if (name === '' || url === undefined) {
      throw new ConfigError(flagName, `${JSON.stringify(part)} is not name=http://host:port`);
    }
    const reason = unreachableReason(url);
    if (reason !== undefined) throw new ConfigError(flagName, reason);
    dial.set(name, url.text);
  }
  return dial;
}

function checkPeerDial(dial: ReadonlyMap<string, string>, members: readonly InitialMember[]): void {
  for (const [name, url] of dial) {
    if (members.some((member) => member.name === name)) continue;
    throw new ConfigError('peer-dial', `${JSON.stringify(`${name}=${url}`)} does not name a member of --${flag}`);
  }
}
