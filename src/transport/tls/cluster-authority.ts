/** Derives the CAs of a cluster file from its secrets, and issues their certificates (docs/internals/enrollment.md). */
import { createECDH, createHash, createPrivateKey, hkdfSync, type KeyObject, X509Certificate } from 'node:crypto';
import type { ClientCredentials } from '../../credentials/cluster-file.ts';
import { authorityForKey, type CertificateRequest, type KeyPair, newCertificate } from './authority.ts';

/**
 * Certificates are valid from 1970 to 2125, so that no clock matters. Expiry would protect nothing, because every
 * member can issue any certificate.
 */
const validFromMs = Date.UTC(1970, 0, 1, 1);
const validDays = 56_600;

export class ClusterAuthority {
  /** The certificates of all CAs, in PEM. */
  readonly ca: string;
  /** Their public keys, by subject. */
  readonly issuers: ReadonlyMap<string, KeyObject>;
  readonly #signer: KeyPair;
  /** During a rotation: the new CA's certificate from the old CA, for those who trust only that. */
  readonly #crossCertificate: string;

  /** The CA of the client ports. `secrets` has the newest first. */
  static forClients(secrets: readonly string[]): ClusterAuthority {
    return new ClusterAuthority(secrets, 'clients');
  }

  /** Public identifiers of the client ports' CAs, one for each secret. */
  static fingerprintsForClients(secrets: readonly string[]): readonly string[] {
    return secrets.map((secret) => deriveKey(secret, 'clients').fingerprint);
  }

  /** The CA of the peer ports. Members of different epochs do not trust each other. */
  static forMembers(secrets: readonly string[], epoch: number): ClusterAuthority {
    return new ClusterAuthority(secrets, `members ${epoch}`);
  }

  private constructor(secrets: readonly string[], scope: string) {
    const certify = (secret: string, issuer?: KeyPair): KeyPair => {
      const { key, fingerprint } = deriveKey(secret, scope);
      return authorityForKey(`leasehold ${scope} ${fingerprint}`, key, validDays, validFromMs, issuer);
    };
    const roots = secrets.map((secret) => certify(secret));
    const [newest, previous] = roots as [KeyPair, KeyPair?];
    this.ca = roots.map(({ cert }) => cert).join('');
    this.issuers = new Map(
      roots.map(({ cert }) => new X509Certificate(cert)).map(({ subject, publicKey }) => [subject, publicKey]),
    );
    this.#signer = newest;
    this.#crossCertificate = previous === undefined ? '' : certify(secrets[0] as string, previous).cert;
  }

  issue(request: Omit<CertificateRequest, 'days'>): KeyPair {
    const { cert, key } = newCertificate(this.#signer, { ...request, days: validDays }, validFromMs);
    return { cert: cert + this.#crossCertificate, key };
  }

  /** With authentication enabled, `name` is the client's user. */
  issueClient(name: string, epoch?: number): ClientCredentials {
    return { ca: this.ca, ...this.issue({ purpose: 'client', name, hosts: [] }), ...(epoch ? { epoch } : {}) };
  }
}

/** The output of HKDF is the private scalar of a P-256 key. */
function deriveKey(secret: string, scope: string): { readonly key: KeyObject; readonly fingerprint: string } {
  const scalar = Buffer.from(hkdfSync('sha256', Buffer.from(secret, 'base64url'), '', `leasehold CA ${scope}`, 32));
  // This keeps the scalar below the order of the curve.
  scalar.writeUInt8(scalar.readUInt8(0) & 0x7f);
  const curve = createECDH('prime256v1');
  curve.setPrivateKey(scalar);
  // The point is uncompressed: a tag, and then both coordinates.
  const point = curve.getPublicKey();
  const [x, y, d] = [point.subarray(1, 33), point.subarray(33), scalar].map((bytes) => bytes.toString('base64url'));
  return {
    key: createPrivateKey({ format: 'jwk', key: { kty: 'EC', crv: 'P-256', x, y, d } as Record<string, string> }),
    fingerprint: createHash('sha256').update(point).digest('hex').slice(0, 16),
  };
}
