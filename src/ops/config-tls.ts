/** Reads etcd's flags for TLS, for clients and between members. Checks how flags go together; the files they name are read later. */
import { join } from 'node:path';
import { parseSwitch } from '../base/argv.ts';
import { cipherList } from '../tls/ciphers.ts';
import type { TlsSettings, TlsVersion } from '../tls/settings.ts';
import { ConfigMistake } from './config-mistake.ts';
import type { ListenUrl } from './config-urls.ts';
import type { Values } from './config-values.ts';

const versions: ReadonlyMap<string, TlsVersion> = new Map([
  ['TLS1.2', 'TLSv1.2'],
  ['TLS1.3', 'TLSv1.3'],
]);

/** The flags of one side. */
interface Side {
  readonly prefix: TlsSettings['prefix'];
  readonly crlFile: string;
  readonly auth: string;
  readonly hosts: string;
  readonly names: string;
  readonly auto: string;
  /** Folder of the self-signed certificate, below the data directory. */
  readonly folder: string;
}

const clients: Side = {
  prefix: '',
  crlFile: 'client-crl-file',
  auth: 'client-cert-auth',
  hosts: 'client-cert-allowed-hostname',
  names: 'client-cert-allowed-cn',
  auto: 'auto-tls',
  folder: 'client',
};
const members: Side = {
  prefix: 'peer-',
  crlFile: 'peer-crl-file',
  auth: 'peer-client-cert-auth',
  hosts: 'peer-cert-allowed-hostname',
  names: 'peer-cert-allowed-cn',
  auto: 'peer-auto-tls',
  folder: 'peer',
};

/** TLS of the client ports; undefined if the flags name no certificate. `listening`: all URLs that it may be for. */
export function clientTls(values: Values, listening: readonly ListenUrl[], dataDir: string): TlsSettings | undefined {
  return tlsOf(values, clients, listening, dataDir);
}

/** TLS between members. */
export function peerTls(values: Values, listening: readonly ListenUrl[], dataDir: string): TlsSettings | undefined {
  return tlsOf(values, members, listening, dataDir);
}

/** Warnings about TLS flags that protect less than they appear to. etcd starts in these cases too. */
export function tlsWarnings(tls: TlsSettings | undefined, listening: readonly ListenUrl[]): readonly string[] {
  if (tls === undefined) return [];
  const { prefix, asksForCertificate, caFile } = tls;
  const warnings: string[] = [];
  const plain = listening.filter(({ secure }) => !secure).map(({ text }) => text);
  if (plain.length === listening.length || (asksForCertificate && plain.length > 0))
    warnings.push(
      `--${prefix}cert-file does not apply to ${plain.join(', ')}: connections there need neither TLS nor a certificate; use https://`,
    );
  if (asksForCertificate && caFile === undefined)
    warnings.push(
      `--${prefix}client-cert-auth accepts certificates of every public CA; set --${prefix}trusted-ca-file`,
    );
  return warnings;
}

function tlsOf(values: Values, side: Side, listening: readonly ListenUrl[], dataDir: string): TlsSettings | undefined {
  const { prefix } = side;
  const isAuto = isOn(values, side.auto);
  const files = keyPairFiles(values, prefix);
  if (files === undefined) {
    checkWithoutCertificate(values, side, listening);
    return isAuto ? selfSignedTls(values, side, listening, dataDir) : undefined;
  }
  const caller = side === members ? keyPairFiles(values, 'peer-client-') : undefined;
  const access = accessOf(values, side);
  const usesSrv = side === members && values.text('discovery-srv') !== '' && listening.some(({ secure }) => secure);
  // etcd then requires the domain in every certificate, which members do not check.
  if (usesSrv && access.caFile === undefined)
    throw new ConfigMistake(
      'discovery-srv',
      'would trust any host with a public certificate; set --peer-trusted-ca-file',
    );
  return {
    prefix,
    ...files,
    callerCertFile: caller?.certFile,
    callerKeyFile: caller?.keyFile,
    ...access,
    selfSigned: undefined,
    checksMembers: side === members && !isOn(values, 'peer-skip-client-san-verification') && access.asksForCertificate,
    ...versionsOf(values),
  };
}

type Access = Pick<TlsSettings, 'caFile' | 'crlFile' | 'asksForCertificate' | 'hostsAllowed' | 'namesAllowed'>;

/** Which certificates are admitted. Throws for a restriction that would not be enforced. */
function accessOf(values: Values, side: Side): Access {
  const caFlag = `${side.prefix}trusted-ca-file`;
  const caFile = values.text(caFlag) || undefined;
  const [hostsAllowed, namesAllowed] = [allowList(values, side.hosts), allowList(values, side.names)];
  if (hostsAllowed.length > 0 && namesAllowed.length > 0)
    throw new ConfigMistake(side.names, `is given beside --${side.hosts}; give one of them`);
  // As in etcd, a CA file alone also requires certificates.
  const asksForCertificate = isOn(values, side.auth) || caFile !== undefined;
  const restriction = firstRestriction(values, side);
  if (!asksForCertificate && restriction !== undefined)
    throw new ConfigMistake(restriction, `cannot be enforced, because no certificates are required; set --${caFlag}`);
  return { caFile, crlFile: values.text(side.crlFile) || undefined, asksForCertificate, hostsAllowed, namesAllowed };
}

/** Throws if a flag or URL needs a certificate file. */
function checkWithoutCertificate(values: Values, side: Side, listening: readonly ListenUrl[]): void {
  const remedy = `give --${side.prefix}cert-file and --${side.prefix}key-file`;
  const isAuto = isOn(values, side.auto);
  const secure = listening.find((url) => url.secure);
  if (secure !== undefined && !isAuto)
    throw new ConfigMistake(`${side.prefix}cert-file`, `is needed for ${secure.text}; ${remedy}`);
  const restriction = firstRestriction(values, side);
  if (restriction === undefined) return;
  const cause = isAuto
    ? `cannot be enforced with --${side.auto}, which admits everyone`
    : 'does nothing without a certificate';
  throw new ConfigMistake(restriction, `${cause}; ${remedy}`);
}

/** The first flag that is set and restricts who may connect. */
function firstRestriction(values: Values, { prefix, crlFile, hosts, names, auth }: Side): string | undefined {
  const isSet = (flag: string): boolean => values.text(flag) !== '' || values.list(flag).length > 0;
  return [`${prefix}trusted-ca-file`, crlFile, hosts, names].find(isSet) ?? (isOn(values, auth) ? auth : undefined);
}

function allowList(values: Values, flag: string): readonly string[] {
  const names = values.list(flag);
  if (names.length > 0 || values.text(flag) === '') return names;
  throw new ConfigMistake(flag, 'has only empty names; list the allowed names, or leave the flag out');
}

/** As in etcd, these certificates only encrypt: everyone is admitted. */
function selfSignedTls(
  values: Values,
  { prefix, folder }: Side,
  listening: readonly ListenUrl[],
  dataDir: string,
): TlsSettings {
  const years = values.text('self-signed-cert-validity');
  if (!/^[1-9]\d{0,2}$/.test(years))
    throw new ConfigMistake(
      'self-signed-cert-validity',
      `${JSON.stringify(years)} is not a whole number from 1 to 999`,
    );
  const hosts = listening.filter(({ secure, path }) => secure && path === undefined).map(({ host }) => host);
  return {
    prefix,
    certFile: join(dataDir, 'fixtures', folder, 'cert.pem'),
    keyFile: join(dataDir, 'fixtures', folder, 'key.pem'),
    callerCertFile: undefined,
    callerKeyFile: undefined,
    caFile: undefined,
    crlFile: undefined,
    asksForCertificate: false,
    hostsAllowed: [],
    namesAllowed: [],
    selfSigned: { hosts: [...new Set(hosts)], days: 365 * Number(years) },
    checksMembers: false,
    ...versionsOf(values),
  };
}

/** The values of --PREFIXcert-file and --PREFIXkey-file, which must be set together. */
function keyPairFiles(values: Values, prefix: string): Pick<TlsSettings, 'certFile' | 'keyFile'> | undefined {
  const [certFlag, keyFlag] = [`${prefix}cert-file`, `${prefix}key-file`];
  const [certFile, keyFile] = [values.text(certFlag), values.text(keyFlag)];
  if (certFile === '' && keyFile === '') return undefined;
  if (certFile === '') throw new ConfigMistake(certFlag, `is missing beside ${values.sourceOf(keyFlag)}`);
  if (keyFile === '') throw new ConfigMistake(keyFlag, `is missing beside ${values.sourceOf(certFlag)}`);
  return { certFile, keyFile };
}

function versionsOf(values: Values): Pick<TlsSettings, 'minVersion' | 'maxVersion' | 'ciphers'> {
  const version = (flag: string, fallback: TlsVersion): TlsVersion => {
    const text = values.text(flag);
    const found = text === '' ? fallback : versions.get(text);
    if (found === undefined) throw new ConfigMistake(flag, `${JSON.stringify(text)} is not TLS1.2 or TLS1.3`);
    return found;
  };
  const minVersion = version('tls-min-version', 'TLSv1.2');
  const maxVersion = version('tls-max-version', 'TLSv1.3');
  if (minVersion > maxVersion) throw new ConfigMistake('tls-min-version', 'is above --tls-max-version');
  const names = values.text('cipher-suites').match(/[^,\s]+/g) ?? [];
  if (names.length === 0) return { minVersion, maxVersion, ciphers: undefined };
  if (minVersion === 'TLSv1.3')
    throw new ConfigMistake('cipher-suites', 'has no effect on TLS 1.3; leave it out, or allow TLS1.2');
  const found = cipherList(names);
  if ('list' in found) return { minVersion, maxVersion, ciphers: found.list };
  const example = 'TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256';
  throw new ConfigMistake('cipher-suites', `${JSON.stringify(found.unknown)} is not known; write it as ${example}`);
}

function isOn(values: Values, flag: string): boolean {
  const value = parseSwitch(values.text(flag) || 'false');
  if (value !== undefined) return value;
  throw new ConfigMistake(flag, `${JSON.stringify(values.text(flag))} is neither true nor false`);
}
