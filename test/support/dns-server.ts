/** A loopback DNS server that serves only SRV records, and returns NXDOMAIN for everything else. */
import { createSocket, type Socket } from 'node:dgram';

export interface SrvRecord {
  readonly target: string;
  readonly port: number;
}

const srv = 33;
const headerBytes = 12;

export class DnsServer {
  readonly #socket: Socket = createSocket('udp4');
  /** By name, as `_etcd-server._tcp.example.test`. */
  readonly #records: ReadonlyMap<string, readonly SrvRecord[]>;

  constructor(records: Readonly<Record<string, readonly SrvRecord[]>>) {
    this.#records = new Map(Object.entries(records));
    this.#socket.on('message', (query, { port, address }) => {
      this.#socket.send(this.#respond(query), port, address);
    });
  }

  /** Returns its `host:port`. */
  async listen(): Promise<string> {
    await new Promise<void>((resolve) => this.#socket.bind(0, '127.0.0.1', resolve));
    return `127.0.0.1:${this.#socket.address().port}`;
  }

  close(): void {
    this.#socket.close();
  }

  #respond(query: Buffer): Buffer {
    const labels: string[] = [];
    let offset = headerBytes;
    for (let length = query[offset] ?? 0; length > 0; length = query[offset] ?? 0) {
      labels.push(query.toString('latin1', offset + 1, offset + 1 + length));
      offset += 1 + length;
    }
    const isSrv = query.readUInt16BE(offset + 1) === srv;
    const records = isSrv ? this.#records.get(labels.join('.').toLowerCase()) : undefined;
    const header = Buffer.from(query.subarray(0, headerBytes));
    // Flags of a response to a recursive query. Code 3 is NXDOMAIN.
    header.writeUInt16BE(0x8180 | (records === undefined ? 3 : 0), 2);
    header.writeUInt16BE(records?.length ?? 0, 6);
    header.writeUInt32BE(0, 8);
    return Buffer.concat([header, query.subarray(headerBytes, offset + 5), ...(records ?? []).map(encodeRecord)]);
  }
}

function encodeRecord({ target, port }: SrvRecord): Buffer {
  const labels = target.split('.').map((label) => Buffer.from([label.length, ...Buffer.from(label)]));
  const name = Buffer.concat([...labels, Buffer.of(0)]);
  // Pointer to the queried name, type SRV, class IN, TTL, length, priority, weight and port.
  const header = Buffer.alloc(18);
  header.writeUInt16BE(0xc000 | headerBytes, 0);
  header.writeUInt16BE(srv, 2);
  header.writeUInt16BE(1, 4);
  header.writeUInt32BE(60, 6);
  header.writeUInt16BE(6 + name.length, 10);
  header.writeUInt16BE(port, 16);
  return Buffer.concat([header, name]);
}
