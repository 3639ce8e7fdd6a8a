/**
 * Parses and validates the flags that define the initial members. Validation is strict, because members that start with different lists
 * never form a cluster. Errors are returned instead of thrown: these flags apply only at bootstrap, and only the data directory shows
 * whether this start is one.
 */
import { isIP } from 'node:net';
import { ConfigError } from './error.ts';
import { type ListenUrl, parseUrls, sameUrl, sameUrls, unreachableReason } from './urls.ts';

/** An entry of --initial-cluster. */
export interface InitialMember {
  readonly name: string;
  /** At least one. */
  readonly peerUrls: readonly string[];
}

/** Settings that apply only when the data directory is empty. */
export interface BootstrapConfig {
  /** Sorted by name; empty if the list cannot be read, or comes from discovery. */
  readonly members: readonly InitialMember[];
  /** This member's peer URLs, without those that other members could not reach. */
  readonly advertised: readonly string[];
  /** Why bootstrap must fail, in one line that names the flag and the fix. */
  readonly errorMessage: string | undefined;
  /** Set if this member's listed and advertised URLs differ as text. Bootstrap fails unless they resolve to the same addresses. */
  readonly urlMismatch: UrlMismatch | undefined;
  /** Logged at bootstrap. */
  readonly warnings: readonly string[];
}

export interface UrlMismatch {
  readonly listed: readonly string[];
  readonly advertised: readonly string[];
  readonly errorMessage: string;
}

/** Access to unparsed flag values. */
export interface FlagSource {
  /** The flag's text, or its default. */
  text(flag: string): string;
  /** The flag's name for messages, including the environment variable if the value came from one. */
  sourceOf(flag: string): string;
}

const flag = 'initial-cluster';
const advertiseFlag = 'initial-advertise-peer-urls';

/** `listenUrls` are this member's peer listen URLs. With `usesDiscovery`, the members come from discovery. */
export function readBootstrapConfig(
  flags: FlagSource,
  name: string,
  listenUrls: readonly ListenUrl[],
  dial: ReadonlyMap<string, string>,
  usesDiscovery: boolean,
): BootstrapConfig {
  let members: readonly InitialMember[] = [];
  let advertised: readonly string[] = [];
  const withFlagName = (errorMessage: string): string => `${flags.sourceOf(flag)}: ${errorMessage}`;
  try {
    const list = flags.text(flag);
    if (list !== '') members = parseInitialCluster(list, flags.text('initial-cluster-state') === 'existing');
    const own = parseUrls(advertiseFlag, flags.text(advertiseFlag));
    const urls = own.length > 0 ? own : listenUrls.slice(0, 1);
    const texts = urls.map(({ text }) => text);
    advertised = urls.filter((url) => unreachableReason(url) === undefined).map(({ text }) => text);
    if (list === '' && !usesDiscovery) members = [{ name, peerUrls: texts }];
    const warnings = checkReachable(
      urls,
      members.length > 1 || usesDiscovery,
      own.length > 0 ? advertiseFlag : 'listen-peer-urls',
    );
    for (const one of ['name', 'data-dir', 'initial-cluster-token']) checkStrayCharacters(one, flags.text(one));
    if (usesDiscovery) return { members, advertised, errorMessage: undefined, urlMismatch: undefined, warnings };
    const mismatch = checkInitialCluster(members, name, texts);
    checkPeerDial(dial, members);
    const evenSizeWarnings =
      members.length % 2 === 0
        ? [withFlagName(`${members.length} members tolerate no more failures than one fewer; use an odd number`)]
        : [];
    const urlMismatch =
      mismatch === undefined ? undefined : { ...mismatch, errorMessage: withFlagName(mismatch.errorMessage) };
    return { members, advertised, errorMessage: undefined, urlMismatch, warnings: [...warnings, ...evenSizeWarnings] };
  } catch (error) {
    if (!(error instanceof ConfigError)) throw error;
    const errorMessage = `${flags.sourceOf(error.flag)}: ${error.message}`;
    return { members, advertised, errorMessage, urlMismatch: undefined, warnings: [] };
  }
}

/** Rejects stray quotes, whitespace and control characters, which often come from environment files and manifests. */
function checkStrayCharacters(flagName: string, text: string): void {
  const found = /^["']|["']$/.test(text)
    ? 'a leading or trailing quote'
    : text !== text.trim()
      ? 'leading or trailing whitespace'
      : /\p{Cc}/u.test(text)
        ? 'a control character'
        : undefined;
  if (found !== undefined) throw new ConfigError(flagName, `${JSON.stringify(text)} has ${found}; remove it`);
}

/** A single member may advertise an unreachable address. It only gets a warning to change it before the cluster grows. */
function checkReachable(urls: readonly ListenUrl[], hasPeers: boolean, sourceFlag: string): readonly string[] {
  const reason = urls.map(unreachableReason).find((each) => each !== undefined);
  if (reason === undefined) return [];
  if (hasPeers) throw new ConfigError(sourceFlag === advertiseFlag ? sourceFlag : advertiseFlag, reason);
  return [`--${sourceFlag}: ${reason} in --${advertiseFlag} before other members join`];
}

/**
 * Parses `n1=http://host:port,…`. A repeated name is one member with several URLs. With `isJoining`, names may be empty, as `etcdctl member
 * add` prints them for members that have not started.
 */
export function parseInitialCluster(text: string, isJoining = false): readonly InitialMember[] {
  const members = new Map<string, string[]>();
  const seen: { readonly name: string; readonly url: ListenUrl }[] = [];
  for (const part of text.split(',').map((one) => one.trim())) {
    // From a trailing comma.
    if (part === '') continue;
    const { name, url } = parseMember(part, isJoining);
    const duplicate = seen.find((other) => sameUrl(other.url.text, url.text));
    if (duplicate?.name === name) continue;
    if (duplicate !== undefined)
      throw new ConfigError(flag, `gives ${duplicate.name} and ${name} the same URL ${url.text}`);
    seen.push({ name, url });
    members.set(name, [...(members.get(name) ?? []), url.text]);
  }
  const urlError =
    members.size === 1
      ? undefined
      : seen.map(({ url }) => unreachableReason(url)).find((reason) => reason !== undefined);
  if (urlError !== undefined) throw new ConfigError(flag, urlError);
  return [...members].map(([name, peerUrls]) => ({ name, peerUrls })).sort((a, b) => (a.name < b.name ? -1 : 1));
}

function parseMember(part: string, isJoining: boolean): { readonly name: string; readonly url: ListenUrl } {
  const equals = part.indexOf('=');
  const [url] = equals < (isJoining ? 0 : 1) ? [] : parseUrls(flag, part.slice(equals + 1));
  if (url === undefined) throw new ConfigError(flag, `${JSON.stringify(part)} is not name=http://host:port`);
  return { name: part.slice(0, equals).trim(), url };
}

/** Throws if the list is certainly wrong. Returns a mismatch if only DNS resolution can decide. */
function checkInitialCluster(
  members: readonly InitialMember[],
  name: string,
  advertised: readonly string[],
): UrlMismatch | undefined {
  const self = members.find((member) => member.name === name);
  if (self === undefined) {
    const names = members.map((member) => member.name).join(', ');
    throw new ConfigError(flag, `does not include this member: --name is ${name}, the list has ${names}`);
  }
  if (sameUrls(self.peerUrls, advertised)) return undefined;
  const message = `says ${name} is at ${self.peerUrls.join(',')}, but this member advertises ${advertised.join(',')}`;
  const errorMessage = `${message}; make it and --${advertiseFlag} (or --listen-peer-urls) agree`;
  if (![...self.peerUrls, ...advertised].some(hasHostName)) throw new ConfigError(flag, errorMessage);
  return { listed: self.peerUrls, advertised, errorMessage };
}

function hasHostName(url: string): boolean {
  return /^https?:/.test(url) && isIP(new URL(url).hostname.replace(/^\[|\]$/g, '')) === 0;
}

/** Parses --peer-dial, `n2=http://host:port,…`. The names are checked against the member list later. */
export function parsePeerDial(text: string): ReadonlyMap<string, string> {
  const dial = new Map<string, string>();
  for (const part of text === '' ? [] : text.split(',')) {
    const equals = part.indexOf('=');
    const name = part.slice(0, equals).trim();
    const [url] = equals < 0 ? [] : parseUrls('peer-dial', part.slice(equals + 1));
    if (name === '' || url === undefined)
      throw new ConfigError('peer-dial', `${JSON.stringify(part)} is not name=http://host:port`);
    const reason = unreachableReason(url);
    if (reason !== undefined) throw new ConfigError('peer-dial', reason);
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
