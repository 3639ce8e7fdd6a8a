/**
 * Finds out why a TLS connection failed. A server rejects a client certificate after the client has finished its handshake, and grpc-js
 * then reports only a closed connection. A second connection that sends no data reads the reason: a TLS alert from etcd or a proxy, or the
 * message that a leasehold member sends instead, which starts with `rejectionPrefix`.
 */
import { isIP } from 'node:net';
import { connect } from 'node:tls';
import { onAbort } from '../abort.ts';
import { parseHost, socketPath } from './endpoint.ts';
import type { ClientTls } from './tls.ts';

/** The ALPN protocol with which a client asks a member for the reason of a rejection. */
export const diagnosisProtocol = 'leasehold-diagnosis';
/** Starts the line with that reason. */
export const rejectionPrefix = 'leasehold: client certificate rejected: ';

/** The timeout of the handshake, and then of the response. A member that accepts the certificate sends no response. */
const probeMsMax = 1_000;
/** A client that keeps reconnecting reuses a result for this long. */
const reuseMs = 5_000;

/** Whether a verification error code of OpenSSL means that no trusted CA issued the certificate. */
export function isUntrusted(code: string): boolean {
  return /^UNABLE_TO_(GET_ISSUER|VERIFY_LEAF)|SELF_SIGNED|^CERT_(SIGNATURE_FAILURE|UNTRUSTED)$/.test(code);
}

export class TlsDiagnosis {
  readonly #target: string;
  readonly #tls: ClientTls;
  readonly #closed = new AbortController();
  readonly #report: (reason: string) => void;
  #reported: string | undefined;
  #last: { readonly atMs: number; readonly result: Promise<string | undefined> } | undefined;

  /** `report` is called when a certificate is the cause, unless the cause is the same as the last time. */
  constructor(target: string, tls: ClientTls, report: (reason: string) => void) {
    this.#report = report;
    this.#target = target;
    this.#tls = tls;
  }

  /** Replaces the connection error of grpc-js if a certificate is the cause. Never rejects. */
  async explain(error: string): Promise<string> {
    if (this.#closed.signal.aborted || /\bconnect E[A-Z]+/.test(error)) return error;
    if (this.#last === undefined || performance.now() - this.#last.atMs > reuseMs)
      this.#last = { atMs: performance.now(), result: this.#probe().catch(() => undefined) };
    const found = await this.#last.result;
    const reason = `${found ?? error}${this.#validityNote()}`;
    if (found !== undefined && found !== this.#reported) {
      this.#reported = found;
      queueMicrotask(() => this.#report(reason));
    }
    return reason;
  }

  close(): void {
    this.#closed.abort();
  }

  #probe(): Promise<string | undefined> {
    const { secureContext, rejectUnauthorized, serverName } = this.#tls;
    const path = socketPath(this.#target);
    const host = path === undefined ? parseHost(this.#target) : 'localhost';
    const address = path === undefined ? { port: Number(this.#target.split(':').at(-1)) } : { path };
    const servername = serverName ?? (isIP(host) === 0 ? host : undefined);
    return new Promise((resolve) => {
      const options = { ...address, host, servername, secureContext, rejectUnauthorized };
      const socket = connect({ ...options, ALPNProtocols: [diagnosisProtocol, 'h2'] });
      const finish = (reason?: string): void => {
        clearTimeout(timer);
        unsubscribe();
        socket.destroy();
        resolve(reason);
      };
      const timer = setTimeout(finish, probeMsMax);
      const unsubscribe = onAbort(this.#closed.signal, () => finish());
      socket.on('error', (error) =>
        finish(this.#describe(error, Boolean(rejectUnauthorized && socket.authorizationError))),
      );
      socket.once('secureConnect', () => {
        timer.refresh();
        socket.once('end', () => finish(this.#describeCloseAfterHandshake()));
      });
      socket.once('data', (data: Buffer) => {
        // Only printable text, as it may reach a terminal.
        const reason = new RegExp(`^${rejectionPrefix}([ -~]{1,400})`).exec(data.toString('latin1'))?.[1];
        finish(reason === undefined ? undefined : this.#describeRejection(reason));
      });
    });
  }

  #describe({ code = '', message }: NodeJS.ErrnoException, isServerRejected: boolean): string | undefined {
    const { names } = this.#tls;
    const alert = /alert ([a-z ]*(?:certificate|unknown ca)[a-z ]*)/.exec(message)?.[1];
    if (alert !== undefined) return this.#describeRejection(`TLS alert "${alert}"`);
    if (!isServerRejected) return undefined;
    if (isUntrusted(code)) {
      const cause = message.replace(/; if the root CA.*/s, '');
      return `${cause}: the server certificate is not trusted; supply the CA that issued it (${names.ca})`;
    }
    if (code === 'CERT_HAS_EXPIRED' || code === 'CERT_NOT_YET_VALID')
      return `${message}: check the dates of the server certificate and its CA, and this machine's clock`;
    const remedy = code === 'ERR_TLS_CERT_ALTNAME_INVALID' ? 'connect to a host that it names' : 'reissue it';
    return `the server certificate is not valid (${message.trim()}); ${remedy}`;
  }

  #describeRejection(reason: string): string {
    const { identity, names } = this.#tls;
    return identity === undefined
      ? `the server requires a client certificate; set ${names.cert} and ${names.key}`
      : `the server rejected the client certificate (${names.cert}): ${reason}`;
  }

  /** Members of release 0.2.0 give no reason, and neither does etcd for a revoked certificate. */
  #describeCloseAfterHandshake(): string {
    const { identity, names } = this.#tls;
    const guess = identity === undefined ? 'require a' : 'have rejected the';
    return `the server closed the connection after the TLS handshake; it may ${guess} client certificate (${names.cert})`;
  }

  #validityNote(): string {
    const certificate = this.#tls.identity?.chain[0];
    if (certificate === undefined) return '';
    const { validFrom, validTo } = certificate;
    if (Date.parse(validTo) < Date.now()) return ` (the client certificate expired on ${validTo})`;
    return Date.parse(validFrom) > Date.now() ? ` (the client certificate is not valid before ${validFrom})` : '';
  }
}
