/** A loopback DNS server that serves only SRV and A records, and returns NXDOMAIN for other names. */
import { createSocket, type Socket } from 'node:dgram';

export interface SrvRecord {
  readonly target: string;
  readonly port: number;
}

const a = 1;
const srv = 33;
const headerBytes = 12;

export class DnsServer {
  readonly #socket: Socket = createSocket('udp4');
  /** By name, as `_etcd-server._tcp.example.test`. */
  readonly #records: ReadonlyMap<string, readonly SrvRecord[]>;
  /** The IPv4 addresses by name. Each response rotates them. */
  readonly #addresses: ReadonlyMap<string, string[]>;

  constructor(records: Readonly<Record<string, readonly SrvRecord[]>>, addresses: Record<string, string[]> = {}) {
    this.#addresses = new Map(Object.entries(structuredClone(addresses)));
    this.#records = new Map(Object.entries(records));
    this.#socket.on('message', (query, { port, address }) => {
      this.#socket.send(this.#respond(query), port, address);
    });
  }

  /** Returns its `host:port`. */
  async listen(port = 0): Promise<string> {
    await new Promise<void>((resolve) => this.#socket.bind(port, '127.0.0.1', resolve));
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
    const records = this.#find(labels.join('.').toLowerCase(), query.readUInt16BE(offset + 1));
    const header = Buffer.from(query.subarray(0, headerBytes));
    // Flags of a response to a recursive query. Code 3 is NXDOMAIN.
    header.writeUInt16BE(0x8180 | (records === undefined ? 3 : 0), 2);
    header.writeUInt16BE(records?.length ?? 0, 6);
    header.writeUInt32BE(0, 8);
    return Buffer.concat([header, query.subarray(headerBytes, offset + 5), ...(records ?? [])]);
  }

  #find(name: string, type: number): readonly Buffer[] | undefined {
    if (type === srv) return this.#records.get(name)?.map(encodeSrv);
    const addresses = this.#addresses.get(name);
    if (addresses === undefined || type !== a) return addresses && [];
    addresses.push(addresses.shift() as string);
    return addresses.map((address) => encodeRecord(a, Buffer.from(address.split('.').map(Number))));
  }
}

function encodeSrv({ target, port }: SrvRecord): Buffer {
  const labels = target.split('.').map((label) => Buffer.from([label.length, ...Buffer.from(label)]));
  // Priority, weight and port.
  const numbers = Buffer.alloc(6);
  numbers.writeUInt16BE(port, 4);
  return encodeRecord(srv, Buffer.concat([numbers, ...labels, Buffer.of(0)]));
}

function encodeRecord(type: number, data: Buffer): Buffer {
  // Pointer to the queried name, type, class IN, TTL and length.
  const header = Buffer.alloc(12);
  header.writeUInt16BE(0xc000 | headerBytes, 0);
  header.writeUInt16BE(type, 2);
  header.writeUInt16BE(1, 4);
  header.writeUInt32BE(60, 6);
  header.writeUInt16BE(data.length, 10);
  return Buffer.concat([header, data]);
}
