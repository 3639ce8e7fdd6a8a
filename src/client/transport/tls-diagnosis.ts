/**
 * Finds out why a TLS connection failed. A server rejects a client certificate after the client has finished its
 * handshake, and grpc-js then reports only a closed connection. A second connection that sends no data reads the
 * reason: a TLS alert from etcd or a proxy, or the message that a leasehold member sends instead, which starts with
 * `rejectionPrefix`.
 */
import { checkServerIdentity, connect } from 'node:tls';
import { memberServerName } from '../../credentials/cluster-file.ts';
import { diagnosisProtocol, isUntrusted, rejectionPrefix } from '../../credentials/rejection.ts';
import { onAbort } from '../abort.ts';
import { parseHost, socketPath } from './endpoint.ts';
import { type ClientTls, sentServerName } from './tls.ts';

/**
 * The second connection waits this long for the handshake, and as long again for a rejection. A member that accepts the
 * certificate sends nothing, so a timeout means that no cause was found.
 */
const waitMsMax = 1_000;
/** Matches Node's message for a failed TCP connection, such as `connect ECONNREFUSED`. No certificate was involved. */
const connectErrorPattern = /\bconnect E[A-Z]+/;
/** Captures the name of a TLS certificate alert, such as `bad certificate` or `unknown ca`, from OpenSSL's message. */
const certificateAlertPattern = /alert ([a-z ]*(?:certificate|unknown ca)[a-z ]*)/;
/** A client that keeps reconnecting reuses a result for this long. */
const reuseMs = 5_000;

export class TlsDiagnosis {
  readonly #target: string;
  readonly #loadTls: () => ClientTls;
  readonly #closed = new AbortController();
  readonly #report: (reason: string) => void;
  #lastReportedCause: string | undefined;
  #lastSearch: { readonly atMs: number; readonly result: Promise<string | undefined> } | undefined;

  /** `report` is called when a certificate is the cause, unless the cause is the same as the last time. */
  constructor(target: string, loadTls: () => ClientTls, report: (reason: string) => void) {
    this.#report = report;
    this.#target = target;
    this.#loadTls = loadTls;
  }

  /** Replaces the connection error of grpc-js if a certificate is the cause. Never rejects. */
  async explain(error: string): Promise<string> {
    if (this.#closed.signal.aborted || connectErrorPattern.test(error)) return error;
    if (this.#lastSearch === undefined || performance.now() - this.#lastSearch.atMs > reuseMs) {
      this.#lastSearch = { atMs: performance.now(), result: this.#findCause().catch(() => undefined) };
    }
    const found = await this.#lastSearch.result;
    const reason = `${found ?? error}${this.#validityNote()}`;
    if (found !== undefined && found !== this.#lastReportedCause) {
      this.#lastReportedCause = found;
      queueMicrotask(() => this.#report(reason));
    }
    return reason;
  }

  close(): void {
    this.#closed.abort();
  }

  #findCause(): Promise<string | undefined> {
    const { secureContext, rejectUnauthorized, serverName } = this.#loadTls();
    const path = socketPath(this.#target);
    const host = path === undefined ? parseHost(this.#target) : 'localhost';
    const address = path === undefined ? { port: Number(this.#target.split(':').at(-1)) } : { path };
    const servername = sentServerName(host, serverName);
    const verify: typeof checkServerIdentity = (_name, certificate) =>
      checkServerIdentity(serverName ?? host, certificate);
    return new Promise((resolve) => {
      const options = { ...address, host, servername, secureContext, rejectUnauthorized, checkServerIdentity: verify };
      const socket = connect({ ...options, ALPNProtocols: [diagnosisProtocol, 'h2'] });
      const finish = (reason?: string): void => {
        clearTimeout(timer);
        unsubscribe();
        socket.destroy();
        resolve(reason);
      };
      const timer = setTimeout(finish, waitMsMax);
      const unsubscribe = onAbort(this.#closed.signal, () => finish());
      socket.on('error', (error) => {
        const serverVerificationFailed = Boolean(rejectUnauthorized && socket.authorizationError);
        finish(this.#describeError(error, serverVerificationFailed));
      });
      socket.once('secureConnect', () => {
        timer.refresh();
        socket.once('end', () => finish(this.#describeCloseAfterHandshake()));
      });
      socket.once('data', (data: Buffer) => {
        // Only printable text, as it may reach a terminal.
        const reason = new RegExp(`^${rejectionPrefix}([ -~]{1,400})`).exec(data.toString('latin1'))?.[1];
        finish(reason === undefined ? undefined : this.#describeClientCertRejection(reason));
      });
    });
  }

  #describeError({ code = '', message }: NodeJS.ErrnoException, serverVerificationFailed: boolean): string | undefined {
    const { optionNames, serverName } = this.#loadTls();
    const alert = certificateAlertPattern.exec(message)?.[1];
    if (alert !== undefined) return this.#describeClientCertRejection(`TLS alert "${alert}"`);
    if (!serverVerificationFailed) return undefined;
    const hasClusterFile = serverName?.endsWith(memberServerName) === true;
    if (hasClusterFile && code === 'ERR_TLS_CERT_ALTNAME_INVALID') {
      return `this member is from before the --start-over of ${optionNames.ca}; restart it with the current member.json`;
    }
    if (hasClusterFile && isUntrusted(code)) {
      return `${optionNames.ca} is from another cluster, or it or this member's file is from before a rotation or --start-over; give both the current file`;
    }
    if (isUntrusted(code)) {
      // Removes Node's advice to run with `--use-system-ca`.
      const cause = message.replace(/; if the root CA.*/s, '');
      return `${cause}: the server certificate is not trusted; supply the CA that issued it (${optionNames.ca})`;
    }
    if (code === 'CERT_HAS_EXPIRED' || code === 'CERT_NOT_YET_VALID') {
      return `${message}: check the dates of the server certificate and its CA, and this machine's clock`;
    }
    const remedy = code === 'ERR_TLS_CERT_ALTNAME_INVALID' ? 'connect to a host that it names' : 'reissue it';
    return `the server certificate is not valid (${message.trim()}); ${remedy}`;
  }

  #describeClientCertRejection(reason: string): string {
    const { identity, optionNames } = this.#loadTls();
    return identity === undefined
      ? `the server requires a client certificate; set ${optionNames.cert} and ${optionNames.key}`
      : `the server rejected the client certificate (${optionNames.cert}): ${reason}`;
  }

  /** etcd gives no reason for a revoked certificate. */
  #describeCloseAfterHandshake(): string {
    const { identity, optionNames } = this.#loadTls();
    const guess = identity === undefined ? 'require a' : 'have rejected the';
    return `the server closed the connection after the TLS handshake; it may ${guess} client certificate (${optionNames.cert})`;
  }

  #validityNote(): string {
    const certificate = this.#loadTls().identity?.chain[0];
    if (certificate === undefined) return '';
    const { validFrom, validTo } = certificate;
    if (Date.parse(validTo) < Date.now()) return ` (the client certificate expired on ${validTo})`;
    return Date.parse(validFrom) > Date.now() ? ` (the client certificate is not valid before ${validFrom})` : '';
  }
}
