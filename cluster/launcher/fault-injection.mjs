/**
 * Injects faults into one member. It is loaded before the member starts, and environment variables select the faults:
 * STRANGE_DISK=path   once `path.hang` exists, synced writes of the log hang; once `path.fail` exists too, they fail. While the pipe
 *                     `path.stuck` exists, they hang in the kernel and block a thread
 * STRANGE_SYNC=1      while the file `DATA_DIR.sync` exists, synced writes of the log take as many ms longer as it says; `fail`: they fail
 * STRANGE_FULL=path   there is no space for new log files while `path.log` exists, nor for backend writes while `path.image` does
 * STRANGE_PUT=path    the member NAME applies puts with another value while `path.NAME` exists
 * STRANGE_BOOT=1      renaming a file to IDENTITY never finishes
 * STRANGE_DNS=host:port   SRV records come from this name server
 * STRANGE_NOW_MS=ms   time of the wall clock when the process started
 */
import dns from 'node:dns/promises';
import fs from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';
import { pathToFileURL } from 'node:url';

const {
  STRANGE_DISK: disk,
  STRANGE_SYNC: sync,
  STRANGE_FULL: full,
  STRANGE_PUT: put,
  STRANGE_BOOT: boot,
  STRANGE_DNS: names,
  STRANGE_NOW_MS: nowMs,
} = process.env;

if (names !== undefined) {
  const resolver = new dns.Resolver();
  resolver.setServers([names]);
  dns.resolveSrv = (name) => resolver.resolveSrv(name);
}

const failed = () => Object.assign(new Error('EIO: i/o error, write'), { code: 'EIO', syscall: 'write' });

/** Tracks the descriptors of WAL segments. Nothing else is opened for writing through `fs.open`. */
const watchSynced = () => {
  const { open } = fs;
  const synced = new Set();
  fs.open = (path, flags, ...rest) => {
    const done = rest.pop();
    open(path, flags, ...rest, (error, fd) => {
      synced.delete(fd);
      if ((flags & (fs.constants.O_WRONLY | fs.constants.O_RDWR)) !== 0) synced.add(fd);
      done(error, fd);
    });
  };
  return synced;
};

if (disk !== undefined) {
  const { open, write } = fs;
  const synced = watchSynced();
  fs.write = (fd, ...rest) => {
    if (synced.has(fd) && fs.existsSync(`${disk}.stuck`)) return open(`${disk}.stuck`, 'r', rest.at(-1));
    if (!synced.has(fd) || !fs.existsSync(`${disk}.hang`)) return write(fd, ...rest);
    const poll = () => {
      if (!fs.existsSync(`${disk}.fail`)) setTimeout(poll, 5);
      else rest.at(-1)(failed());
    };
    poll();
  };
}

if (sync !== undefined) {
  const { write } = fs;
  const synced = watchSynced();
  const file = `${process.argv.find((each) => each.startsWith('--data-dir='))?.slice('--data-dir='.length)}.sync`;
  fs.write = (fd, ...rest) => {
    if (!synced.has(fd) || !fs.existsSync(file)) return write(fd, ...rest);
    const mode = fs.readFileSync(file, 'utf8');
    if (mode === 'fail') setImmediate(() => rest.at(-1)(failed()));
    else setTimeout(() => write(fd, ...rest), Number(mode));
  };
}

if (full !== undefined) {
  const { open } = fs;
  fs.open = (path, flags, ...rest) => {
    if ((flags & fs.constants.O_CREAT) === 0 || !String(path).endsWith('.new') || !fs.existsSync(`${full}.log`))
      return open(path, flags, ...rest);
    const error = Object.assign(new Error('ENOSPC: no space left on device, open'), {
      code: 'ENOSPC',
      syscall: 'open',
    });
    setImmediate(() => rest.at(-1)(error));
  };
  const { Level } = await import('level');
  const { batch } = Level.prototype;
  Level.prototype.batch = function (...args) {
    const chained = batch.apply(this, args);
    const write = chained.write.bind(chained);
    chained.write = (options) => {
      if (!fs.existsSync(`${full}.image`)) return write(options);
      const text = 'IO error: 000042.log: No space left on device';
      return Promise.reject(Object.assign(new Error(text), { code: 'LEVEL_IO_ERROR' }));
    };
    return chained;
  };
}

if (put !== undefined) {
  const { KvStore } = await import(new URL('../state/mvcc/kv-store.js', pathToFileURL(process.argv[1])).href);
  const { put: apply } = KvStore.prototype;
  const name = process.argv.find((each) => each.startsWith('--name='))?.slice('--name='.length);
  KvStore.prototype.put = function (command) {
    const isFaulty = fs.existsSync(`${put}.${name}`);
    return apply.call(this, isFaulty ? { ...command, value: Buffer.from('strange') } : command);
  };
}

if (boot !== undefined) {
  const { rename } = fs.promises;
  fs.promises.rename = (from, to) => (String(to).endsWith('IDENTITY') ? new Promise(() => {}) : rename(from, to));
}

if (nowMs !== undefined) {
  const RealDate = Date;
  const shiftMs = Number(nowMs) - RealDate.now();
  globalThis.Date = class extends RealDate {
    constructor(...args) {
      if (args.length === 0) super(RealDate.now() + shiftMs);
      else super(...args);
    }
    static now() {
      return RealDate.now() + shiftMs;
    }
  };
}

syncBuiltinESMExports();
