/**
 * Makes TLS connections of accepted sockets. Owns handshakes, the checks of client certificates, and the exchange of certificates while it
 * runs. Knows no protocol above TLS.
 */
import type { X509Certificate } from 'node:crypto';
import { isIP, type Socket } from 'node:net';
import { connect, createServer, type Server, type TLSSocket } from 'node:tls';
import { readMaterial, type TlsMaterial } from './material.ts';
import { normalSerial } from './revoked.ts';
import { TlsMistake, type TlsSettings } from './settings.ts';
import { HandshakeTurns } from './turns.ts';

const readAgainMs = 5_000;
const tellRefusedEveryMs = 10_000;
const dayMs = 86_400_000;
/** A certificate that ends sooner is reported, once for each of these. */
const endsSoonDays: readonly number[] = [1, 7, 30];

/** Where the door reports what happens. */
export interface DoorLog {
  info(text: string, fields?: Readonly<Record<string, unknown>>): void;
  warn(text: string, fields?: Readonly<Record<string, unknown>>): void;
}

export class TlsDoor {
  readonly #settings: TlsSettings;
  readonly #log: DoorLog;
  readonly #server: Server;
  readonly #turns = new HandshakeTurns();
  /** Handshakes in progress, by the addresses of both ends. */
  readonly #open = new Map<string, (secure: TLSSocket) => void>();
  /** Open connections with certificates that may be revoked: their serial numbers. */
  readonly #shown = new Map<TLSSocket, readonly string[]>();
  #material: TlsMaterial;
  #lastMistake = '';
  /** Since the last log line about them. */
  #refused = 0;
  #toldRefusedAtMs = Number.NEGATIVE_INFINITY;
  /** By flag, for how many days its certificates were last said to be good. */
  readonly #toldDays = new Map<string, number>();
  readonly #timer: NodeJS.Timeout;

  /** Reads the files. Rejects with a `TlsMistake`. */
  static async open(settings: TlsSettings, log: DoorLog): Promise<TlsDoor> {
    return new TlsDoor(settings, await readMaterial(settings), log);
  }

  private constructor(settings: TlsSettings, material: TlsMaterial, log: DoorLog) {
    this.#settings = settings;
    this.#material = material;
    this.#log = log;
    this.#server = createServer({
      ...material.context,
      requestCert: settings.asksForCertificate,
      // Checked in `#opened`, which can say why.
      rejectUnauthorized: false,
      // Clients of gRPC offer h2 alone. Browsers and curl offer http/1.1 too, and want pages, so that comes first.
      ALPNProtocols: ['http/1.1', 'h2', 'http/1.0'],
    });
    this.#server.on('secureConnection', (secure: TLSSocket) => this.#opened(secure));
    this.#server.on('tlsClientError', (error: Error, secure: TLSSocket) =>
      this.#refuse(secure, `the handshake failed: ${error.message}`),
    );
    this.#timer = setInterval(() => void this.readAgain(), readAgainMs);
    this.#timer.unref();
    this.#warnOfEnd();
  }

  /** When the certificates in use end, by the flag of their file. */
  get endsMs(): ReadonlyMap<string, number> {
    return this.#material.endsMs;
  }

  get checksMembers(): boolean {
    return this.#settings.checksMembers;
  }

  /** Calls `opened` after the handshake. A socket that fails is destroyed. The caller limits the time. */
  open(socket: Socket, opened: (secure: TLSSocket) => void): void {
    this.#turns.add(socket, (over) => {
      const key = endsOf(socket);
      this.#open.set(key, (secure) => {
        over();
        opened(secure);
      });
      socket.once('close', () => this.#open.delete(key));
      this.#server.emit('connection', socket);
    });
  }

  /**
   * Makes a TLS connection as the one who dialed, and shows the member's own certificate. `host`: what the other side's certificate must
   * name. Calls back with the reason if there is none, and again with an error that comes later.
   */
  dial(socket: Socket, host: string, opened: (secure: TLSSocket | string) => void): void {
    const name = isIP(host) === 0 && host !== '' ? { servername: host } : {};
    const secure = connect({ ...this.#material.calling, ...name, socket, host });
    // Stays: an error that nobody hears would end the process, and one may come after the dialer gave up.
    secure.on('error', (error) => opened(`TLS: ${error.message}`));
    secure.once('secureConnect', () => opened(secure));
  }

  /** Uses new files, if there are any and they fit. */
  async readAgain(): Promise<void> {
    try {
      const material = await readMaterial(this.#settings, this.#material);
      this.#lastMistake = '';
      if (material === this.#material) {
        this.#warnOfEnd();
        return;
      }
      this.#material = material;
      this.#server.setSecureContext(material.context);
      this.#toldDays.clear();
      this.#log.info('new TLS files are used', { flags: `--${this.#settings.prefix}cert-file …` });
      this.#warnOfEnd();
      for (const [secure, serials] of this.#shown) if (this.#revokes(serials)) secure.destroy();
    } catch (error) {
      if (!(error instanceof TlsMistake)) throw error;
      if (error.message === this.#lastMistake) return;
      this.#lastMistake = error.message;
      this.#log.warn('new TLS files are not used; those before stay', { error: error.message });
    }
  }

  close(): void {
    clearInterval(this.#timer);
  }

  #opened(secure: TLSSocket): void {
    const key = endsOf(secure);
    const opened = this.#open.get(key);
    this.#open.delete(key);
    const { asksForCertificate, crlFile } = this.#settings;
    const serials = asksForCertificate && crlFile !== undefined ? chainOf(secure) : [];
    const why = this.#refusal(secure, serials);
    if (why !== undefined || opened === undefined) {
      this.#refuse(secure, why ?? 'its connection is closed');
      return;
    }
    if (serials.length > 0) {
      this.#shown.set(secure, serials);
      secure.once('close', () => this.#shown.delete(secure));
    }
    opened(secure);
  }

  /** Clients try again and again, so only some are logged. */
  #refuse(secure: TLSSocket, why: string): void {
    secure.on('error', () => undefined);
    secure.destroy();
    this.#refused++;
    if (performance.now() - this.#toldRefusedAtMs < tellRefusedEveryMs) return;
    this.#toldRefusedAtMs = performance.now();
    this.#log.warn('TLS connections are refused', { why, address: secure.remoteAddress, refused: this.#refused });
    this.#refused = 0;
  }

  /** Why a client may not come in. */
  #refusal(secure: TLSSocket, serials: readonly string[]): string | undefined {
    const { asksForCertificate, hostsAllowed, namesAllowed } = this.#settings;
    if (!asksForCertificate) return undefined;
    // Of a resumed session `authorized` says nothing.
    if (!secure.authorized || secure.isSessionReused())
      return secure.getPeerX509Certificate() === undefined
        ? 'it shows no certificate'
        : `its certificate is not accepted: ${secure.authorizationError}`;
    if (this.#revokes(serials)) return 'its certificate is revoked';
    // To read the certificate costs as much as to check it.
    if (hostsAllowed.length === 0 && namesAllowed.length === 0) return undefined;
    const certificate = secure.getPeerX509Certificate() as X509Certificate;
    const isNamed = hostsAllowed.length === 0 || hostsAllowed.some((host) => namesHost(certificate, host));
    const isCalled = namesAllowed.length === 0 || namesAllowed.includes(commonName(certificate));
    const wanted = [...hostsAllowed, ...namesAllowed].join(', ');
    return isNamed && isCalled ? undefined : `its certificate has none of the names ${wanted}`;
  }

  #revokes(serials: readonly string[]): boolean {
    return serials.some((serial) => this.#material.revoked.has(serial));
  }

  #warnOfEnd(): void {
    for (const [flag, endMs] of this.endsMs) {
      const days = Math.floor((endMs - Date.now()) / dayMs);
      const step = endsSoonDays.find((each) => days < each);
      if (step === undefined || step >= (this.#toldDays.get(flag) ?? Number.POSITIVE_INFINITY)) continue;
      this.#toldDays.set(flag, step);
      const when = days < 0 ? 'has ended' : `ends in ${days} days`;
      this.#log.warn(`the certificate of --${flag} ${when}; put a new one in its place`);
    }
  }
}

function commonName({ subject }: X509Certificate): string {
  return /^CN=(.*)$/m.exec(subject)?.[1] ?? '';
}

/** Whether a certificate is good for one of these hosts. */
export function proves(socket: TLSSocket, hosts: readonly string[]): boolean {
  const certificate = socket.getPeerX509Certificate();
  return certificate !== undefined && hosts.some((host) => namesHost(certificate, host));
}

function namesHost(certificate: X509Certificate, host: string): boolean {
  return (isIP(host) === 0 ? certificate.checkHost(host) : certificate.checkIP(host)) !== undefined;
}

/** Both ends of a TCP connection, which no other has at the same time. */
function endsOf({ remoteAddress, remotePort, localAddress, localPort }: Socket): string {
  return `${remoteAddress} ${remotePort} ${localAddress} ${localPort}`;
}

/** Serial numbers of a client's certificate and of those that it is signed by. */
function chainOf(secure: TLSSocket): readonly string[] {
  const serials: string[] = [];
  let certificate = secure.getPeerCertificate(true);
  while (certificate?.serialNumber !== undefined) {
    const serial = normalSerial(certificate.serialNumber);
    if (serials.includes(serial)) break;
    serials.push(serial);
    certificate = certificate.issuerCertificate;
  }
  return serials;
}
