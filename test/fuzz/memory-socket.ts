/** A socket without a network: `push` supplies the input, and `output` collects what the server writes. */
import { Duplex } from 'node:stream';

export class MemorySocket extends Duplex {
  readonly remoteAddress = '127.0.0.1';
  readonly remotePort = 1;
  readonly output: Buffer[] = [];

  override _read() {}

  override _write(chunk, _encoding, done) {
    this.output.push(Buffer.from(chunk));
    done();
  }

  setNoDelay() {}

  setTimeout() {}

  destroySoon() {
    this.end(() => this.destroy());
  }
}
