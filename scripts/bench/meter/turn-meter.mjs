/**
 * Notes the long turns of a member's event loop. Loaded before the member's program; BENCH_TURNS names the folder for its files. The
 * first SIGUSR2 begins, the second one writes a file in which each line is one turn: start and length in ms of the machine's monotonic clock,
 * CPU time of the loop's thread, and the part of it that collected garbage. With BENCH_PROFILE it writes a CPU profile beside that file.
 */
import { openSync, readSync, renameSync, writeFileSync } from 'node:fs';
import { Session } from 'node:inspector';
import { isMainThread } from 'node:worker_threads';

const notedCpuMs = 1;
/** Turns within this time of the last reading are added to the next one, as a reading takes some microseconds. */
const apartMs = 0.25;
const profileMicros = 250;

const folder = process.env['BENCH_TURNS'];
/** Begins in the place of the first SIGUSR2, and without V8's trace, which takes long to start: garbage collection is not told apart. */
export const noteFromNow = folder !== undefined && isMainThread ? measure(`${folder}/${process.pid}`) : undefined;

function measure(path) {
  const stat = openSync(`/proc/self/task/${process.pid}/schedstat`, 'r');
  const text = Buffer.alloc(64);
  const threadMs = () => {
    // The kernel brings the thread's time up to date only when asked for that of the process.
    process.cpuUsage();
    return Number(text.latin1Slice(0, readSync(stat, text, 0, text.length, 0)).split(' ')[0]) / 1e6;
  };
  const look = () => ({ atMs: Number(process.hrtime.bigint()) / 1e6, cpuMs: threadMs() });
  const write = (file, content) => {
    writeFileSync(`${path}.new`, content);
    renameSync(`${path}.new`, `${path}.${file}`);
  };

  let turns;
  let last;
  const mark = () => {
    if (turns === undefined) return;
    // Runs once in each turn, and keeps no idle loop awake.
    setImmediate(mark).unref();
    if (Number(process.hrtime.bigint()) / 1e6 - last.atMs < apartMs) return;
    const now = look();
    const cpuMs = now.cpuMs - last.cpuMs;
    if (cpuMs >= notedCpuMs) turns.push({ fromMs: last.atMs, untilMs: now.atMs, cpuMs });
    last = now;
  };

  const session = new Session();
  const profiles = process.env['BENCH_PROFILE'] !== undefined;
  let collections = [];
  // V8's trace has each collection's CPU time, and that of each step of an incremental one.
  session.on('NodeTracing.dataCollected', ({ params }) => {
    for (const { name, tid, ts, tdur } of params.value)
      if (tid === process.pid && name.startsWith('V8.GC') && tdur > 0)
        collections.push({ atMs: ts / 1_000, cpuMs: tdur / 1_000 });
    // Node hands over a full buffer of 65,000 events at any time. To read it takes 200 ms, which are the meter's and not the member's.
    last = look();
  });
  const end = () => {
    const noted = turns ?? [];
    turns = undefined;
    const lines = noted.map(({ fromMs, untilMs, cpuMs }) => {
      let garbageMs = 0;
      for (const each of collections) if (each.atMs >= fromMs && each.atMs < untilMs) garbageMs += each.cpuMs;
      return `${[fromMs, untilMs - fromMs, cpuMs, garbageMs].map((ms) => ms.toFixed(3)).join(' ')}\n`;
    });
    collections = [];
    write('turns', lines.join(''));
  };
  const begin = () => {
    turns = [];
    last = look();
    mark();
  };
  session.on('NodeTracing.tracingComplete', end);
  let isConnected = false;
  process.on('SIGUSR2', () => {
    if (turns !== undefined && !isConnected) return end();
    if (turns !== undefined) {
      if (profiles)
        session.post('Profiler.stop', (_error, { profile }) => write('cpuprofile', JSON.stringify(profile)));
      session.post('NodeTracing.stop');
      return;
    }
    if (!isConnected) session.connect();
    isConnected = true;
    session.post('NodeTracing.start', { traceConfig: { includedCategories: ['v8'] } });
    if (profiles) {
      session.post('Profiler.enable');
      session.post('Profiler.setSamplingInterval', { interval: profileMicros });
      session.post('Profiler.start');
    }
    begin();
  });
  return begin;
}
