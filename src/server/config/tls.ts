/** Parses the client and peer TLS flags and validates their combination. The files that they name are read later. */
import { join } from 'node:path';
import { parseBool } from '../../base/argv.ts';
import { cipherList } from '../../transport/tls/ciphers.ts';
import type { TlsSettings, TlsVersion } from '../../transport/tls/settings.ts';
import { ConfigError } from './error.ts';
import type { ListenUrl } from './urls.ts';
import type { FlagValues } from './values.ts';

const versions: ReadonlyMap<string, TlsVersion> = new Map([
  ['TLS1.2', 'TLSv1.2'],
  ['TLS1.3', 'TLSv1.3'],
]);

/** Flag names for either client or peer TLS, and the folder of its self-signed certificate. */
type Side = typeof clientSide | typeof peerSide;

export const clientSide = {
  prefix: '',
  crlFlag: 'client-crl-file',
  authFlag: 'client-cert-auth',
  hostsFlag: 'client-cert-allowed-hostname',
  namesFlag: 'client-cert-allowed-cn',
  autoFlag: 'auto-tls',
  folder: 'client',
} as const;
export const peerSide = {
  prefix: 'peer-',
  crlFlag: 'peer-crl-file',
  authFlag: 'peer-client-cert-auth',
  hostsFlag: 'peer-cert-allowed-hostname',
  namesFlag: 'peer-cert-allowed-cn',
  autoFlag: 'peer-auto-tls',
  folder: 'peer',
} as const;

/** Warns of listeners without TLS if no listener uses the certificate, or if they bypass client certificates. */
export function tlsWarnings(tls: TlsSettings | undefined, listenUrls: readonly ListenUrl[]): readonly string[] {
  if (tls === undefined) return [];
  const { prefix, requiresClientCert } = tls;
  const isCertificateUnused = !listenUrls.some(({ secure }) => secure);
  // A Unix socket is no bypass, because only the member's own user may connect to it.
  const bypassesClientCerts = ({ secure, path }: ListenUrl): boolean => requiresClientCert && !secure && !path;
  const plain = listenUrls.filter((url) => isCertificateUnused || bypassesClientCerts(url)).map(({ text }) => text);
  if (plain.length === 0) return [];
  return [
    `--${prefix}cert-file does not apply to ${plain.join(', ')}: connections there need neither TLS nor a certificate; use https://`,
  ];
}

/** etcd starts with this mistake and ignores the flags, so it is not an error. */
export function unusedPeerClientCertWarnings(values: FlagValues): readonly string[] {
  if (values.text('peer-cert-file') !== '') return [];
  return ['peer-client-cert-file', 'peer-client-key-file']
    .filter((flag) => values.text(flag) !== '')
    .map((flag) => `${values.sourceOf(flag)}: has no effect without --peer-cert-file; set that too, or leave it out`);
}

/** Throws if a configuration file overrides a flag or variable that restricts who may connect. */
export function checkOverriddenRestrictions(values: FlagValues): void {
  const restrictions = [clientSide, peerSide].flatMap((side) => [...restrictionFlags(side), side.authFlag]);
  for (const { name, text: overriddenText, source } of values.overridden()) {
    const wasRestriction = restrictions.includes(name) && parseBool(overriddenText) !== false;
    if (!wasRestriction || overriddenText === values.text(name)) continue;
    const remedy = 'set it in that file, or as a LEASEHOLD_* variable';
    throw new ConfigError(name, `would not be enforced, because --config-file overrides ${source}; ${remedy}`);
  }
}

/** Returns undefined if no certificate is configured. */
export function readTls(
  values: FlagValues,
  side: Side,
  listenUrls: readonly ListenUrl[],
  dataDir: string,
): TlsSettings | undefined {
  const { prefix } = side;
  const isAuto = isOn(values, side.autoFlag);
  const files = keyPairFiles(values, prefix);
  if (files === undefined) {
    checkWithoutCertificate(values, side, listenUrls);
    return isAuto ? selfSignedTls(values, side, listenUrls, dataDir) : undefined;
  }
  const outgoing = side === peerSide ? keyPairFiles(values, 'peer-client-') : undefined;
  const access = readAccess(values, side);
  if (access.requiresClientCert && !listenUrls.some(({ secure }) => secure)) {
    const flag = side === peerSide ? 'listen-peer-urls' : 'listen-client-urls';
    throw new ConfigError(flag, 'has no https:// URL, so the required certificates would never be checked; add one');
  }
  const usesSrv = side === peerSide && values.text('discovery-srv') !== '' && listenUrls.some(({ secure }) => secure);
  // DNS can name any host as a member. Without a CA file, etcd prevents this by requiring the discovery domain in
  // each peer certificate. We lack that check, so we require a CA file.
  if (usesSrv && access.caFile === undefined) {
    throw new ConfigError(
      'discovery-srv',
      'would trust any host with a public certificate; set --peer-trusted-ca-file',
    );
  }
  return {
    prefix,
    ...files,
    clientCertFile: outgoing?.certFile,
    clientKeyFile: outgoing?.keyFile,
    ...access,
    selfSigned: undefined,
    verifiesMemberHosts:
      side === peerSide && !isOn(values, 'peer-skip-client-san-verification') && access.requiresClientCert,
    ...readVersions(values),
  };
}

type Access = Pick<TlsSettings, 'caFile' | 'crlFile' | 'requiresClientCert' | 'hostsAllowed' | 'namesAllowed'>;

/** Reads the flags that select the accepted certificates. Throws for a restriction that would not be enforced. */
function readAccess(values: FlagValues, side: Side): Access {
  const caFlag = `${side.prefix}trusted-ca-file`;
  const caFile = values.text(caFlag) || undefined;
  const [hostsAllowed, namesAllowed] = [allowList(values, side.hostsFlag), allowList(values, side.namesFlag)];
  if (hostsAllowed.length > 0 && namesAllowed.length > 0) {
    throw new ConfigError(side.namesFlag, `cannot be combined with --${side.hostsFlag}; set only one`);
  }
  // As in etcd, a CA file alone also requires certificates.
  const requiresClientCert = isOn(values, side.authFlag) || caFile !== undefined;
  const restriction = firstRestriction(values, side);
  if (!requiresClientCert && restriction !== undefined) {
    throw new ConfigError(restriction, `cannot be enforced, because no certificates are required; set --${caFlag}`);
  }
  if (requiresClientCert && caFile === undefined) {
    throw new ConfigError(side.authFlag, `would accept the certificates of every public CA; set --${caFlag}`);
  }
  const crlFile = values.text(side.crlFlag) || undefined;
  return { caFile, crlFile, requiresClientCert, hostsAllowed, namesAllowed };
}

/** Throws if a flag or URL needs a certificate file. */
function checkWithoutCertificate(values: FlagValues, side: Side, listenUrls: readonly ListenUrl[]): void {
  const remedy = `give --${side.prefix}cert-file and --${side.prefix}key-file`;
  const isAuto = isOn(values, side.autoFlag);
  const secure = listenUrls.find((url) => url.secure);
  if (secure !== undefined && !isAuto) {
    throw new ConfigError(`${side.prefix}cert-file`, `is needed for ${secure.text}; ${remedy}`);
  }
  const restriction = firstRestriction(values, side);
  if (restriction === undefined) return;
  const cause = isAuto
    ? `cannot be enforced with --${side.autoFlag}, which admits everyone`
    : 'has no effect without a certificate';
  throw new ConfigError(restriction, `${cause}; ${remedy}`);
}

/** The first flag that is set and restricts who may connect. */
function firstRestriction(values: FlagValues, side: Side): string | undefined {
  const isSet = (flag: string): boolean => values.text(flag) !== '' || values.list(flag).length > 0;
  return restrictionFlags(side).find(isSet) ?? (isOn(values, side.authFlag) ? side.authFlag : undefined);
}

function restrictionFlags(side: Side): readonly string[] {
  return [`${side.prefix}trusted-ca-file`, side.crlFlag, side.hostsFlag, side.namesFlag];
}

function allowList(values: FlagValues, flag: string): readonly string[] {
  const names = values.list(flag);
  if (names.length > 0 || values.text(flag) === '') return names;
  throw new ConfigError(flag, 'has only empty names; list the allowed names, or leave the flag out');
}

/** As in etcd, a self-signed certificate only provides encryption. The other side is not authenticated. */
function selfSignedTls(
  values: FlagValues,
  { prefix, folder }: Side,
  listenUrls: readonly ListenUrl[],
  dataDir: string,
): TlsSettings {
  const years = values.text('self-signed-cert-validity');
  if (!/^[1-9]\d{0,2}$/.test(years)) {
    throw values.invalid('self-signed-cert-validity', 'is not a whole number from 1 to 999');
  }
  const hosts = listenUrls.filter(({ secure, path }) => secure && path === undefined).map(({ host }) => host);
  return {
    prefix,
    certFile: join(dataDir, 'fixtures', folder, 'cert.pem'),
    keyFile: join(dataDir, 'fixtures', folder, 'key.pem'),
    clientCertFile: undefined,
    clientKeyFile: undefined,
    caFile: undefined,
    crlFile: undefined,
    requiresClientCert: false,
    hostsAllowed: [],
    namesAllowed: [],
    selfSigned: { hosts: [...new Set(hosts)], days: 365 * Number(years) },
    verifiesMemberHosts: false,
    ...readVersions(values),
  };
}

/** The values of --PREFIXcert-file and --PREFIXkey-file, which must be set together. */
function keyPairFiles(values: FlagValues, prefix: string): Pick<TlsSettings, 'certFile' | 'keyFile'> | undefined {
  const [certFlag, keyFlag] = [`${prefix}cert-file`, `${prefix}key-file`];
  const [certFile, keyFile] = [values.text(certFlag), values.text(keyFlag)];
  if (certFile === '' && keyFile === '') return undefined;
  if (certFile === '') throw new ConfigError(certFlag, `is required with ${values.sourceOf(keyFlag)}`);
  if (keyFile === '') throw new ConfigError(keyFlag, `is required with ${values.sourceOf(certFlag)}`);
  return { certFile, keyFile };
}

function readVersions(values: FlagValues): Pick<TlsSettings, 'minVersion' | 'maxVersion' | 'ciphers'> {
  const version = (flag: string, fallback: TlsVersion): TlsVersion => {
    const text = values.text(flag);
    const found = text === '' ? fallback : versions.get(text);
    if (found === undefined) throw values.invalid(flag, 'is not TLS1.2 or TLS1.3');
    return found;
  };
  const minVersion = version('tls-min-version', 'TLSv1.2');
  const maxVersion = version('tls-max-version', 'TLSv1.3');
  if (minVersion > maxVersion) throw new ConfigError('tls-min-version', 'is above --tls-max-version');
  const names = values.text('cipher-suites').match(/[^,\s]+/g) ?? [];
  if (names.length === 0) return { minVersion, maxVersion, ciphers: undefined };
  if (minVersion === 'TLSv1.3') {
    throw new ConfigError('cipher-suites', 'has no effect on TLS 1.3; leave it out, or allow TLS1.2');
  }
  const found = cipherList(names);
  if ('list' in found) return { minVersion, maxVersion, ciphers: found.list };
  const example = 'TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256';
  throw new ConfigError('cipher-suites', `${JSON.stringify(found.unknown)} is not known; write it as ${example}`);
}

function isOn(values: FlagValues, flag: string): boolean {
  return values.text(flag) !== '' && values.boolean(flag);
}
