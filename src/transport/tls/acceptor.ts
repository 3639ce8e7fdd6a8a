/**
 * Performs the TLS handshakes of the client ports or the peer ports, including outgoing peer connections, and reloads
 * their certificates. These are the *material* (`material.ts`), which has one of two sources:
 * - Files that etcd's flags name. The operator replaces them, and is warned before they expire.
 * - With a cluster file, the member issues and renews its own certificates. `TlsMaterial.issued` is then set.
 */

import { isIP, type Socket } from 'node:net';
import { connect, createServer, type Server, type TLSSocket } from 'node:tls';
import { diagnosisProtocol, isUntrusted, rejectionPrefix } from '../../credentials/rejection.ts';
import type { Scheduler } from '../../platform/scheduler.ts';
import { CertificatePolicy } from './certificate-policy.ts';
import { setServerContext } from './context.ts';
import { HandshakeQueue } from './handshake-queue.ts';
import { materialLoader, revocationLoader, type TlsMaterial } from './material.ts';
import { TlsConfigError, type TlsSettings } from './settings.ts';

/** The interval between checks for changed certificate files. */
const reloadMs = 5_000;
const rejectionLogIntervalMs = 10_000;
const dayMs = 86_400_000;
/** A warning is logged when a certificate has fewer days left than each of these. */
const expiryWarningDays: readonly number[] = [0, 1, 7, 30];

export interface TlsLog {
  info(text: string, fields?: Readonly<Record<string, unknown>>): void;
  warn(text: string, fields?: Readonly<Record<string, unknown>>): void;
}

/** What was last loaded from a group of files. */
interface Reloadable<T> {
  readonly load: () => Promise<T>;
  value: T;
  /** The error of the last reload, which is logged only once. */
  error: string | undefined;
}

export class TlsAcceptor {
  readonly #settings: TlsSettings;
  readonly #log: TlsLog;
  /** It never listens: `accept` hands it sockets that a listener has accepted. */
  readonly #server: Server;
  readonly #policy: CertificatePolicy;
  readonly #queue: HandshakeQueue;
  /** Callbacks of the handshakes in progress, by `connectionKey`, because `#server` reports only the new TLS socket. */
  readonly #handshakes = new Map<string, (secure: TLSSocket) => void>();
  /** The certificates, keys and CAs, and the serial numbers of revoked certificates. */
  readonly #material: Reloadable<TlsMaterial>;
  readonly #revoked: Reloadable<ReadonlySet<bigint>>;
  /** Connections rejected since the last log line about them. */
  #rejectedCount = 0;
  #lastRejectionLogMs = Number.NEGATIVE_INFINITY;
  /** The last of `expiryWarningDays` that was logged for each certificate, by the flag that names its file. */
  readonly #warnedDays = new Map<string, number>();
  readonly #timer: NodeJS.Timeout;
  #reloading: Promise<void> = Promise.resolve();

  /**
   * Loads the certificates, or rejects with a `TlsConfigError`. If `strict`, a peer certificate that no member would
   * accept is an error too. Pass `load` to take the material from elsewhere than the files in `settings`.
   */
  static async open(
    settings: TlsSettings,
    log: TlsLog,
    scheduler: Scheduler,
    strict = false,
    load = materialLoader(settings, strict),
  ): Promise<TlsAcceptor> {
    const material = await loadFirst(load);
    return new TlsAcceptor(settings, log, scheduler, material, await loadFirst(revocationLoader(settings)));
  }

  private constructor(
    settings: TlsSettings,
    log: TlsLog,
    scheduler: Scheduler,
    material: Reloadable<TlsMaterial>,
    revoked: Reloadable<ReadonlySet<bigint>>,
  ) {
    this.#settings = settings;
    this.#log = log;
    this.#queue = new HandshakeQueue(scheduler);
    this.#material = material;
    this.#revoked = revoked;
    this.#policy = new CertificatePolicy(settings);
    this.#policy.setRevoked(revoked.value);
    this.#server = createServer({
      requestCert: settings.requiresClientCert,
      // `CertificatePolicy` rejects instead, and gives the reason.
      rejectUnauthorized: false,
      // Proxies offer h2 and http/1.1, and need h2 for gRPC. JSON and pages are served over either.
      ALPNProtocols: [diagnosisProtocol, 'h2', 'http/1.1', 'http/1.0'],
    });
    this.#server.on('secureConnection', (secure: TLSSocket) => this.#afterHandshake(secure));
    this.#server.on('tlsClientError', (error: NodeJS.ErrnoException, secure: TLSSocket) => {
      // With a cluster file, a newcomer that has been enrolled drops the handshakes that it has in progress.
      const isRoutine = error.code === 'ECONNRESET' && this.#material.value.issued !== undefined;
      if (isRoutine) secure.destroy();
      else this.#reject(secure, `the handshake failed: ${error.message}`);
    });
    this.#useMaterial();
    this.#warnOfExpiry();
    this.#timer = setTimeout(() => void this.reload().then(() => this.#timer.refresh()), reloadMs).unref();
  }

  /** Expiry times of the certificates in use, by the flag that names the file. */
  get expiryTimesMs(): ReadonlyMap<string, number> {
    return this.#material.value.expiryTimesMs;
  }

  /** Calls `callback` after the handshake, or destroys the socket. The caller enforces a timeout. */
  accept(socket: Socket, callback: (secure: TLSSocket) => void): void {
    this.#queue.add(socket, (done) => {
      const key = connectionKey(socket);
      // A client that rejects our certificate may only close its side. The half-open socket would then keep its place
      // among the limited handshakes of `#queue`, so half-open sockets are allowed only after the handshake.
      const { allowHalfOpen } = socket;
      socket.allowHalfOpen = false;
      this.#handshakes.set(key, (secure) => {
        secure.allowHalfOpen = allowHalfOpen;
        done();
        callback(secure);
      });
      socket.once('close', () => this.#handshakes.delete(key));
      this.#server.emit('connection', socket);
    });
  }

  /**
   * Starts TLS on a connection to the member at `host`. Calls back with the socket or an error text, and again with any
   * later error. After an error the caller destroys `socket`.
   */
  dial(socket: Socket, host: string, callback: (secure: TLSSocket | string) => void): void {
    const servername = this.#material.value.issued?.serverName ?? host;
    const name = isIP(servername) === 0 && servername !== '' ? { servername } : {};
    const rejectUnauthorized = this.#settings.selfSigned === undefined;
    const secure = connect({ secureContext: this.#material.value.outgoing, rejectUnauthorized, ...name, socket, host });
    // This listener is never removed: an unhandled error would end the process, and one may come after the caller has
    // given up.
    secure.on('error', ({ code = '', message }: NodeJS.ErrnoException) => {
      if (this.#material.value.issued === undefined || !isUntrusted(code)) return callback(`TLS: ${message}`);
      const why =
        'it has another cluster file, or only one of the two has the file from --start-over or a finished rotation';
      this.#logRejection(why, host);
      callback(why);
    });
    secure.once('secureConnect', () => {
      const reason = this.#policy.accept(secure, 'server');
      callback(reason === undefined ? secure : `TLS: certificate of ${host} rejected: ${reason}`);
    });
  }

  /** Whether an incoming connection may act as the member whose peer URLs have these hosts. */
  identifiesMember(secure: TLSSocket, hosts: readonly string[]): boolean {
    return this.#policy.identifiesMember(secure, hosts);
  }

  /** Reloads changed files, after any reload in progress. Invalid files are logged and change nothing. */
  reload(): Promise<void> {
    this.#reloading = this.#reloading.then(async () => {
      if (await this.#reloadFiles(this.#revoked)) this.#policy.setRevoked(this.#revoked.value);
      if (await this.#reloadFiles(this.#material)) this.#useMaterial();
      this.#warnOfExpiry();
    });
    return this.#reloading;
  }

  close(): void {
    clearTimeout(this.#timer);
  }

  /** Returns whether the value has changed. */
  async #reloadFiles<T>(loaded: Reloadable<T>): Promise<boolean> {
    const previous = loaded.value;
    try {
      loaded.value = await loaded.load();
      loaded.error = undefined;
    } catch (error) {
      if (!(error instanceof TlsConfigError)) throw error;
      if (error.message !== loaded.error) {
        this.#log.warn('failed to reload TLS files; the previous ones stay in use', { error: error.message });
      }
      loaded.error = error.message;
    }
    if (loaded.value === previous) return false;
    const { prefix } = this.#settings;
    const isIssued = loaded === this.#material && this.#material.value.issued !== undefined;
    if (isIssued) this.#log.info(`renewed the ${prefix === '' ? 'client' : 'peer'} port's certificate`);
    else this.#log.info('reloaded TLS files', { flags: `--${prefix}cert-file …` });
    return true;
  }

  #useMaterial(): void {
    const { incoming, warnings, issued } = this.#material.value;
    if (issued !== undefined) this.#policy.setIssuers(issued.issuers);
    setServerContext(this.#server, incoming);
    this.#warnedDays.clear();
    for (const warning of warnings) this.#log.warn(warning);
  }

  #afterHandshake(secure: TLSSocket): void {
    const key = connectionKey(secure);
    const callback = this.#handshakes.get(key);
    this.#handshakes.delete(key);
    if (callback === undefined) {
      this.#reject(secure, 'the connection is closed');
      return;
    }
    const reason = this.#policy.accept(secure, 'client');
    if (reason === undefined) {
      callback(secure);
      return;
    }
    // The client should learn why it is rejected, but Node cannot send a TLS alert at this point. Plain text would be a
    // protocol error to most clients, so only leasehold's own get it. They offer `diagnosisProtocol` in ALPN.
    const readsText = secure.alpnProtocol === diagnosisProtocol;
    this.#reject(secure, `certificate rejected: ${reason}`, readsText ? `${rejectionPrefix}${reason}\n` : undefined);
  }

  /** Closes the connection, after sending `response` if there is one. Clients retry, so the log is rate-limited. */
  #reject(secure: TLSSocket, why: string, response?: string): void {
    const address = secure.remoteAddress?.replace(/^::ffff:(?=\d+\.)/, '');
    secure.on('error', () => secure.destroy());
    if (response === undefined) secure.destroy();
    else secure.end(response, () => secure.destroy());
    this.#logRejection(why, address);
  }

  #logRejection(why: string, address: string | undefined): void {
    this.#rejectedCount++;
    if (performance.now() - this.#lastRejectionLogMs < rejectionLogIntervalMs) return;
    this.#lastRejectionLogMs = performance.now();
    this.#log.warn('rejected TLS connections', { why, address, refused: this.#rejectedCount });
    this.#rejectedCount = 0;
  }

  #warnOfExpiry(): void {
    if (this.#material.value.issued !== undefined) return;
    for (const [flag, expiryMs] of this.expiryTimesMs) {
      const days = Math.floor((expiryMs - Date.now()) / dayMs);
      const threshold = expiryWarningDays.find((each) => days < each);
      if (threshold === undefined || threshold >= (this.#warnedDays.get(flag) ?? Number.POSITIVE_INFINITY)) continue;
      this.#warnedDays.set(flag, threshold);
      this.#log.warn(`the certificate of --${flag} ${describeExpiry(days)}; replace the file`);
    }
  }
}

function describeExpiry(wholeDays: number): string {
  if (wholeDays < 0) return 'has expired';
  if (wholeDays === 0) return 'expires within a day';
  return wholeDays === 1 ? 'expires in 1 day' : `expires in ${wholeDays} days`;
}

async function loadFirst<T>(load: () => Promise<T>): Promise<Reloadable<T>> {
  return { load, value: await load(), error: undefined };
}

/** Identifies a TCP connection among those that are open. */
function connectionKey({ remoteAddress, remotePort, localAddress, localPort }: Socket): string {
  return `${remoteAddress} ${remotePort} ${localAddress} ${localPort}`;
}
