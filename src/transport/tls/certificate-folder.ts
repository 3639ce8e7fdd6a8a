/**
 * The certificates of a cluster as files: a folder for each member and client, and `authority` for the CAs. Changes
 * stay in memory until `write`. Methods throw a `TlsConfigError` or a `PemError`.
 *
 *     authority/   clients-ca and members-ca, each as .crt and .key
 *     MEMBER/      server and peer as .crt and .key, copies of both CA certificates, and tls.env
 *     CLIENT/      client as .crt, .key and .p12, and ca.crt
 */
import type { X509Certificate } from 'node:crypto';
import { existsSync, readdirSync } from 'node:fs';
import { join } from 'node:path';
import { type Identity, readCertificates, readIdentity } from '../../credentials/pem.ts';
import { type CertificateRequest, type KeyPair, newAuthority, newCertificate, type Purpose } from './authority.ts';
import { trustOptions } from './context.ts';
import { describeReadError } from './files.ts';
import { certificateHosts, commonName } from './names.ts';
import { encodePkcs12 } from './pkcs12.ts';
import { TlsConfigError } from './settings.ts';
import { StagedFiles } from './staged-files.ts';
import { verifyCertificate } from './verify.ts';

const dayMs = 86_400_000;
const authorityDays = 3_650;
const certificateDays = 365;
/** Certificates that expire sooner are renewed. */
export const renewBelowDays = 60;

/** A client's certificate and key for a browser, which asks for the password. That is fixed, and is no secret. */
export const browserFile = 'client.p12';
export const browserPassword = 'leasehold';

/** There are two CAs, so that a client certificate is not valid on the peer port. */
type AuthorityName = 'clients' | 'members';

interface CertificateKind {
  /** Name of the certificate and key files, without extension. */
  readonly file: string;
  /** The copy of the CA certificate beside them. */
  readonly caFile: string;
  /** A CA is named after those who connect to its port, so `clients` also issues the server's certificate. */
  readonly authority: AuthorityName;
  readonly purpose: Purpose;
}

const server: CertificateKind = { file: 'server', caFile: 'clients-ca.crt', authority: 'clients', purpose: 'host' };
const peer: CertificateKind = { file: 'peer', caFile: 'members-ca.crt', authority: 'members', purpose: 'host' };
const client: CertificateKind = { file: 'client', caFile: 'ca.crt', authority: 'clients', purpose: 'client' };
const kinds: readonly CertificateKind[] = [server, peer, client];

const loopbackHosts: readonly string[] = ['localhost', '127.0.0.1', '::1'];

/** Environment variables of a member whose files are in `path`. */
const formatEnvFile = (path: string): string =>
  [
    `ETCD_CERT_FILE=${path}/server.crt`,
    `ETCD_KEY_FILE=${path}/server.key`,
    `ETCD_TRUSTED_CA_FILE=${path}/clients-ca.crt`,
    `ETCD_PEER_CERT_FILE=${path}/peer.crt`,
    `ETCD_PEER_KEY_FILE=${path}/peer.key`,
    `ETCD_PEER_TRUSTED_CA_FILE=${path}/members-ca.crt`,
    '',
  ].join('\n');

export class CertificateFolder {
  readonly path: string;
  /** Problems that do not prevent issuing certificates. */
  readonly warnings = new Set<string>();
  readonly #files = new StagedFiles();
  readonly #issued: { readonly kind: CertificateKind; readonly pair: KeyPair }[] = [];

  constructor(path: string) {
    this.path = path;
  }

  /** Whether no member or client has a certificate here. */
  get isEmpty(): boolean {
    return this.#findExisting(kinds.map(({ file }) => `${file}.crt`)).length === 0;
  }

  /** Whether the file or folder exists on disk. */
  has(name: string): boolean {
    return existsSync(join(this.path, name));
  }

  /** `installPath` is the path of the folder on the member's machine. */
  addMember(name: string, hosts: readonly string[], installPath: string): void {
    for (const kind of [server, peer]) this.#issue(name, kind, name, [...new Set([...hosts, ...loopbackHosts])]);
    this.#files.stage(join(this.path, name, 'tls.env'), formatEnvFile(installPath));
  }

  addClient(name: string): void {
    this.#issue(name, client, name, []);
  }

  /** Creates the file for browsers from the client's certificate and key. */
  addBrowserFile(name: string): void {
    const identity = this.#readIdentity(join(this.path, name, client.file));
    this.#files.stage(join(this.path, name, browserFile), encodePkcs12(identity, `leasehold ${name}`, browserPassword));
  }

  /** Reissues the certificates that expire soon, with the same names. Returns their paths. */
  renew(): readonly string[] {
    return this.#listFolders().flatMap((folder) =>
      kinds.flatMap((kind) => {
        const path = join(this.path, folder, `${kind.file}.crt`);
        if (!existsSync(path)) return [];
        const [certificate] = readCertificates(this.#files.read(path)).list;
        if (daysLeft(certificate) > renewBelowDays) return [];
        this.#issue(folder, kind, commonName(certificate) || folder, certificateHosts(certificate));
        return [path];
      }),
    );
  }

  /** Checks each new certificate against its CA, and against the CA files that existing members and clients have. */
  async verify(): Promise<void> {
    for (const { kind, pair } of this.#issued) {
      const authority = `${this.#authorityPath(kind.authority)}.crt`;
      const copies = this.#findExisting(kindsIssuedBy(kind.authority).map(({ caFile }) => caFile));
      for (const [ca, path] of this.#distinctCas([authority, ...copies])) {
        const options = { ...trustOptions(ca), ...pair };
        const asServer = kind.purpose === 'host' ? await verifyCertificate(options, 'server') : undefined;
        const rejection = asServer ?? (await verifyCertificate(options, 'client'));
        if (rejection === undefined) continue;
        const remedy = 'restore the original CA, or first add the new one to the CA files of all members and clients';
        throw new TlsConfigError(
          path !== authority && rejection.kind === 'untrusted'
            ? `${authority} is not the CA that ${path} trusts; ${remedy}`
            : `${path}: a new ${kind.file} certificate does not verify against this CA: ${rejection.reason}`,
        );
      }
    }
  }

  write(): void {
    this.#files.write();
  }

  #issue(folder: string, kind: CertificateKind, name: string, hosts: readonly string[]): void {
    const ca = this.#loadAuthority(kind.authority);
    const request = { purpose: kind.purpose, name, hosts, days: certificateDays };
    const pair = issueChain(ca, this.#authorityPath(kind.authority), request);
    this.#issued.push({ kind, pair });
    this.#files.stage(join(this.path, folder, `${kind.file}.crt`), pair.cert);
    this.#files.stage(join(this.path, folder, `${kind.file}.key`), pair.key);
    // An existing CA file may list further CAs.
    if (!this.has(join(folder, kind.caFile))) this.#files.stage(join(this.path, folder, kind.caFile), ca.cert);
    if (kind === client) this.addBrowserFile(folder);
  }

  #loadAuthority(name: AuthorityName): Identity {
    const path = this.#authorityPath(name);
    const missing = [`${path}.crt`, `${path}.key`].filter((file) => !this.#files.has(file));
    if (missing.length === 1) throw new TlsConfigError(`${missing[0]} is missing; restore it to issue certificates`);
    if (missing.length === 2) this.#createAuthority(name);
    const ca = this.#readIdentity(path);
    const [certificate] = ca.chain;
    if (!certificate.ca) {
      throw new TlsConfigError(
        `${path}.crt is not a CA certificate; use one with CA:TRUE and the key usage keyCertSign`,
      );
    }
    if (daysLeft(certificate) < certificateDays) {
      this.warnings.add(`${path}.crt expires on ${certificate.validTo}, and its certificates stop working then`);
    }
    return ca;
  }

  #createAuthority(name: AuthorityName): void {
    const path = this.#authorityPath(name);
    const [dependent] = this.#findExisting(kindsIssuedBy(name).flatMap(({ file, caFile }) => [`${file}.crt`, caFile]));
    if (dependent !== undefined) {
      const remedy = 'restore the authority folder, or use another folder to start over with new CAs';
      throw new TlsConfigError(`${path}.crt and its key are missing, but ${dependent} depends on that CA; ${remedy}`);
    }
    const { cert, key } = newAuthority(`leasehold ${name}`, authorityDays, Date.now());
    this.#files.stage(`${path}.key`, key);
    this.#files.stage(`${path}.crt`, cert);
  }

  /** The path of a CA's certificate and key, without the file extension. */
  #authorityPath(name: AuthorityName): string {
    return join(this.path, 'authority', `${name}-ca`);
  }

  #readIdentity(path: string): Identity {
    return readIdentity(this.#files.read(`${path}.crt`), this.#files.read(`${path}.key`));
  }

  /** Maps the contents of CA files to the first path that has them. */
  #distinctCas(paths: readonly string[]): ReadonlyMap<string, string> {
    const found = new Map<string, string>();
    for (const path of paths) {
      const { pem } = readCertificates(this.#files.read(path));
      if (!found.has(pem)) found.set(pem, path);
    }
    return found;
  }

  /** Paths of the files with these names in the folders of members and clients. */
  #findExisting(files: readonly string[]): readonly string[] {
    return this.#listFolders().flatMap((folder) =>
      files.map((file) => join(this.path, folder, file)).filter(existsSync),
    );
  }

  #listFolders(): readonly string[] {
    try {
      const names = existsSync(this.path) ? readdirSync(this.path) : [];
      return names.filter((name) => name !== 'authority').sort();
    } catch (error) {
      throw new TlsConfigError(`${this.path}: ${describeReadError(error)}`);
    }
  }
}

/** Appends the intermediate CAs, so that the certificate also verifies against their root. */
function issueChain(ca: Identity, caPath: string, request: CertificateRequest): KeyPair {
  try {
    const { cert, key } = newCertificate(ca, request, Date.now());
    const intermediates: X509Certificate[] = [];
    for (const each of ca.chain) {
      const isRoot = each.checkIssued(each);
      // `a.checkIssued(b)` says whether b issued a. The first certificate has no predecessor, and is never unrelated.
      const isUnrelated = intermediates.at(-1)?.checkIssued(each) === false;
      if (isRoot || isUnrelated) break;
      intermediates.push(each);
    }
    return { cert: [cert, ...intermediates].join(''), key };
  } catch (error) {
    throw new TlsConfigError(`${caPath}.crt cannot issue a certificate: ${(error as Error).message}`);
  }
}

function kindsIssuedBy(name: AuthorityName): readonly CertificateKind[] {
  return kinds.filter(({ authority }) => authority === name);
}

function daysLeft({ validTo }: X509Certificate): number {
  return (Date.parse(validTo) - Date.now()) / dayMs;
}
