/** Certificates and users for clusters that require authentication. */
import { join } from 'node:path';
import { type ClientCertificate, certificateFlags, ensureCertificates } from '../../cluster/launcher/certificates.ts';
import { leasectl } from '../../src/tools/cli/leasectl.ts';

/** What a client must present: a certificate whose common name is its user, or one plus a user name and password. */
export type Security = 'certificate' | 'user';

/** The password of both users. `root` is the administrator, and `app` may read and write all keys. */
export const password = 'compat';
const setupCommands = [
  `user add root:${password}`,
  'user grant-role root root',
  'role add app',
  "role grant-permission app readwrite '' --prefix",
  `user add app:${password}`,
  'user grant-role app app',
  'auth enable',
];

export class Credentials {
  readonly certificate: ClientCertificate;
  readonly #folder: string;
  readonly #security: Security;

  /** Makes certificates for members of these names. */
  constructor(parent: string, names: readonly string[], security: Security) {
    this.#security = security;
    this.#folder = join(parent, 'certs');
    this.certificate = ensureCertificates(this.#folder, names);
  }

  /** Returns a member's TLS flags, and a low bcrypt cost to keep logins fast. */
  memberFlags(member: string): readonly string[] {
    const names = this.#security === 'certificate' ? ['--client-cert-auth'] : [];
    return [...certificateFlags(this.#folder, member), ...names, '--bcrypt-cost=4'];
  }

  /** The client's TLS files, under the option names that most clients use. */
  get files(): { readonly cacert: string; readonly cert: string; readonly key: string } {
    const { ca, cert, key } = this.certificate.paths;
    return { cacert: ca, cert, key };
  }

  /** The credentials as environment variables for test programs. */
  get variables(): NodeJS.ProcessEnv {
    const { cacert, cert, key } = this.files;
    return { COMPAT_CACERT: cacert, COMPAT_CERT: cert, COMPAT_KEY: key, COMPAT_PASSWORD: password };
  }

  /** The TLS files as flags for `etcdctl` and `leasectl`. */
  get options(): readonly string[] {
    return Object.entries(this.files).map(([name, file]) => `--${name}=${file}`);
  }

  /** Does nothing if a certificate is enough. */
  async addUsers(endpoint: string): Promise<void> {
    if (this.#security !== 'user') return;
    const connectionFlags = [`--endpoints=https://${endpoint}`, '--command-timeout=60s', ...this.options];
    const errors: string[] = [];
    const sink = { out: () => undefined, err: (text: string) => void errors.push(text) };
    for (const line of setupCommands) {
      const words = line.split(' ').map((word) => (word === "''" ? '' : word));
      const interrupted = new AbortController().signal;
      const code = await leasectl([...connectionFlags, ...words], {
        env: {},
        sink,
        interrupted,
        input: async () => Buffer.of(),
      });
      if (code !== 0) throw new Error(`leasectl ${line}: ${errors.join('')}`);
    }
  }
}
