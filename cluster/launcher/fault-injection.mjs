/**
 * Injects faults into one member. It is loaded before the member starts, and environment variables select the faults:
 * FAULT_WAL_HANG=path         WAL writes hang while `path.hang` exists, and fail once `path.fail` exists too. While the
 *                             named pipe `path.stuck` exists, they hang in the kernel and block a thread
 * FAULT_WAL_DELAY=1           WAL writes are delayed by the milliseconds in the file `DATA_DIR.sync`, or fail if
 *                             it contains `fail`
 * FAULT_DISK_FULL=path        ENOSPC for new WAL segments while `path.log` exists, and for backend writes while
 *                             `path.backend` exists
 * FAULT_CORRUPT_PUT=path      the member NAME applies puts with a wrong value while `path.NAME` exists
 * FAULT_BOOT_HANG=1           renaming a file to IDENTITY never finishes
 * FAULT_DNS_SERVER=host:port  SRV records come from this name server
 * FAULT_WALL_CLOCK_MS=ms      the wall clock starts at this Unix time
 * FAULT_GC_REPORT=path        SIGUSR2 forces a full garbage collection, and writes the heap's size without
 *                             compiled code to `path`
 */
import dns from 'node:dns/promises';
import fs from 'node:fs';
import { Module, syncBuiltinESMExports } from 'node:module';
import { getHeapCodeStatistics, setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';

const {
  FAULT_WAL_HANG: hangPath,
  FAULT_WAL_DELAY: walDelay,
  FAULT_DISK_FULL: fullPath,
  FAULT_CORRUPT_PUT: corruptPath,
  FAULT_BOOT_HANG: bootHang,
  FAULT_DNS_SERVER: dnsServer,
  FAULT_WALL_CLOCK_MS: nowMs,
  FAULT_GC_REPORT: gcReportPath,
} = process.env;

if (dnsServer !== undefined) {
  const resolver = new dns.Resolver();
  resolver.setServers([dnsServer]);
  dns.resolveSrv = (name) => resolver.resolveSrv(name);
}

const ioError = () => Object.assign(new Error('EIO: i/o error, write'), { code: 'EIO', syscall: 'write' });

/** Tracks the descriptors of WAL segments. Nothing else is opened for writing through `fs.open`. */
const trackWalFds = () => {
  const { open } = fs;
  const walFds = new Set();
  fs.open = (path, flags, ...rest) => {
    const done = rest.pop();
    open(path, flags, ...rest, (error, fd) => {
      walFds.delete(fd);
      if ((flags & (fs.constants.O_WRONLY | fs.constants.O_RDWR)) !== 0) walFds.add(fd);
      done(error, fd);
    });
  };
  return walFds;
};

if (hangPath !== undefined) {
  const { open, write } = fs;
  const walFds = trackWalFds();
  fs.write = (fd, ...rest) => {
    if (walFds.has(fd) && fs.existsSync(`${hangPath}.stuck`)) return open(`${hangPath}.stuck`, 'r', rest.at(-1));
    if (!walFds.has(fd) || !fs.existsSync(`${hangPath}.hang`)) return write(fd, ...rest);
    const poll = () => {
      if (!fs.existsSync(`${hangPath}.fail`)) setTimeout(poll, 5);
      else rest.at(-1)(ioError());
    };
    poll();
  };
}

if (walDelay !== undefined) {
  const { write } = fs;
  const walFds = trackWalFds();
  const file = `${process.argv.find((arg) => arg.startsWith('--data-dir='))?.slice('--data-dir='.length)}.sync`;
  fs.write = (fd, ...rest) => {
    if (!walFds.has(fd) || !fs.existsSync(file)) return write(fd, ...rest);
    const mode = fs.readFileSync(file, 'utf8');
    if (mode === 'fail') setImmediate(() => rest.at(-1)(ioError()));
    else setTimeout(() => write(fd, ...rest), Number(mode));
  };
}

if (fullPath !== undefined) {
  const { open } = fs;
  fs.open = (path, flags, ...rest) => {
    if ((flags & fs.constants.O_CREAT) === 0 || !String(path).endsWith('.new') || !fs.existsSync(`${fullPath}.log`)) {
      return open(path, flags, ...rest);
    }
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
      if (!fs.existsSync(`${fullPath}.backend`)) return write(options);
      const text = 'IO error: 000042.log: No space left on device';
      return Promise.reject(Object.assign(new Error(text), { code: 'LEVEL_IO_ERROR' }));
    };
    return chained;
  };
}

if (corruptPath !== undefined) {
  // The member is one bundled file that exports nothing, so its class `KvStore` is out of reach. This appends an export
  // to the source as it is compiled. The patch is in time, because no entry is applied before the event loop runs.
  process.env.NODE_DISABLE_COMPILE_CACHE = '1';
  const { _compile: compile } = Module.prototype;
  Module.prototype._compile = function (source, file, ...rest) {
    if (!file.endsWith('leasehold.cjs')) return compile.call(this, source, file, ...rest);
    compile.call(this, `${source}\nmodule.exports = KvStore;`, file, ...rest);
    corruptPuts(this.exports);
  };
}

function corruptPuts(KvStore) {
  const { put: apply } = KvStore.prototype;
  const name = process.argv.find((arg) => arg.startsWith('--name='))?.slice('--name='.length);
  KvStore.prototype.put = function (command) {
    const isFaulty = fs.existsSync(`${corruptPath}.${name}`);
    return apply.call(this, isFaulty ? { ...command, value: Buffer.from('corrupt') } : command);
  };
}

if (bootHang !== undefined) {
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

if (gcReportPath !== undefined) {
  setFlagsFromString('--expose-gc');
  const collectGarbage = runInNewContext('gc');
  process.on('SIGUSR2', () => {
    collectGarbage();
    const { code_and_metadata_size: code, bytecode_and_metadata_size: bytecode } = getHeapCodeStatistics();
    fs.writeFileSync(gcReportPath, String(process.memoryUsage().heapUsed - code - bytecode));
  });
}

syncBuiltinESMExports();
