/** Decides whether the other end's TLS certificate is accepted, and closes connections when that changes. */
import type { KeyObject, X509Certificate } from 'node:crypto';
import { isIP } from 'node:net';
import type { DetailedPeerCertificate, TLSSocket } from 'node:tls';
import { parseSerial } from './crl.ts';
import { certificateHosts, isAllowed, matchesHost } from './names.ts';
import type { TlsSettings } from './settings.ts';
import { explainRejection, type Role } from './verify.ts';

/** A socket emits this some seconds before it is closed because its CA is no longer trusted. */
export const distrustEvent = 'distrust';
/** The time for its open requests, or for a peer link to move. Up to as much is added at random. */
const distrustMs = 3_000;

export class CertificatePolicy {
  readonly #settings: TlsSettings;
  readonly #hasAllowList: boolean;
  /** The serial numbers in the chain of each open connection, if a CRL is configured. */
  readonly #connections = new Map<TLSSocket, readonly bigint[]>();
  #revoked: ReadonlySet<bigint> = new Set();
  /** Set by `setIssuers`. */
  #issuers: ReadonlyMap<string, KeyObject> | undefined;
  /** The CA that signed each open connection's certificate, or '' if it is not among `#issuers`. */
  readonly #connectionIssuers = new Map<TLSSocket, string>();

  constructor(settings: TlsSettings) {
    this.#settings = settings;
    this.#hasAllowList = settings.hostsAllowed.length + settings.namesAllowed.length > 0;
  }

  /** Accepts the other end in `role`, or returns why not. That end may read the reason, so it omits allowed names. */
  accept(socket: TLSSocket, role: Role): string | undefined {
    const { requiresClientCert, crlFile, namesAllowed } = this.#settings;
    if (!requiresClientCert) return undefined;
    // Node reports a resumed session as authorized even without a certificate.
    if (socket.isSessionReused()) return 'TLS sessions cannot be resumed';
    // Reading the certificate costs as much as verifying it, so it is skipped if no rule needs it.
    const issuers = this.#issuers;
    if (socket.authorized && crlFile === undefined && !this.#hasAllowList && issuers === undefined) return undefined;
    // Read first, because `getPeerX509Certificate` removes the chain from the socket.
    const chain = crlFile === undefined ? [] : getChain(socket);
    const certificate = socket.getPeerX509Certificate();
    if (certificate === undefined) return 'no certificate was presented';
    if (!socket.authorized) {
      const { kind, reason } = explainRejection({ code: String(socket.authorizationError) }, certificate, role);
      const isOtherFile = issuers !== undefined && kind === 'untrusted';
      return isOtherFile
        ? 'it is not from the current cluster file; use that, or certificates exported from it'
        : reason;
    }
    if (!isAllowed(certificate, this.#settings)) {
      return `it has no allowed ${namesAllowed.length > 0 ? 'common name' : 'host name'}; use a certificate that has one`;
    }
    const serials = [...chain, ...presentedCertificates(certificate)].map(({ serialNumber }) =>
      parseSerial(serialNumber),
    );
    if (this.#isRevoked(serials)) return 'it or its CA has been revoked; use a new certificate';
    if (crlFile !== undefined) {
      this.#connections.set(socket, serials);
      socket.once('close', () => this.#connections.delete(socket));
    }
    if (issuers !== undefined) {
      // The old CA can give any intermediate CA the name of the new one.
      const key = issuers.get(certificate.issuer);
      this.#connectionIssuers.set(socket, key !== undefined && certificate.verify(key) ? certificate.issuer : '');
      socket.once('close', () => this.#connectionIssuers.delete(socket));
    }
    return undefined;
  }

  /** Whether an accepted incoming connection may act as the member whose peer URLs have these hosts. */
  identifiesMember(socket: TLSSocket, hosts: readonly string[]): boolean {
    if (!this.#settings.verifiesMemberHosts) return true;
    const certificate = socket.getPeerX509Certificate();
    if (certificate === undefined) return false;
    // `checkHost` accepts what Node accepts when it connects to that member.
    const matches = (host: string): boolean =>
      matchesHost(certificate, host) || (isIP(host) === 0 && certificate.checkHost(host) !== undefined);
    if (hosts.some(matches)) return true;
    // etcd also accepts a certificate that names no host, or the address that the connection comes from. That would
    // accept client certificates of the same CA, so this rule applies only if an allow list excludes those.
    if (!this.#hasAllowList) return false;
    return certificateHosts(certificate).length === 0 || matchesHost(certificate, socket.remoteAddress ?? '');
  }

  /** Replaces the revoked serial numbers and closes the connections that use one. */
  setRevoked(revoked: ReadonlySet<bigint>): void {
    this.#revoked = revoked;
    for (const [socket, serials] of this.#connections) if (this.#isRevoked(serials)) socket.destroy();
  }

  /** Sets the CAs that sign certificates directly. A change ends the connections that rely on another. */
  setIssuers(issuers: ReadonlyMap<string, KeyObject>): void {
    if ([...issuers.keys()].join() === [...(this.#issuers?.keys() ?? [])].join()) return;
    this.#issuers = issuers;
    for (const [socket, issuer] of this.#connectionIssuers) {
      if (issuers.has(issuer)) continue;
      socket.emit(distrustEvent);
      setTimeout(() => socket.destroy(), distrustMs * (1 + Math.random())).unref();
    }
  }

  #isRevoked(serials: readonly bigint[]): boolean {
    return serials.some((serial) => this.#revoked.has(serial));
  }
}

/** Every certificate that the other end sent. OpenSSL may have verified another path through them than `getChain`. */
function* presentedCertificates(leaf: X509Certificate): Generator<X509Certificate> {
  for (let each: X509Certificate | undefined = leaf; each !== undefined; each = each.issuerCertificate) yield each;
}

/** The certificate of the other end and its issuers, including those from the CA file. */
function getChain(socket: TLSSocket): readonly DetailedPeerCertificate[] {
  const chain: DetailedPeerCertificate[] = [];
  let certificate = socket.getPeerCertificate(true);
  // A root is its own issuer.
  while (certificate?.raw !== undefined && !chain.includes(certificate)) {
    chain.push(certificate);
    certificate = certificate.issuerCertificate;
  }
  return chain;
}
