#!/usr/bin/env node
/**
 * Starts the program `leasehold`, `src/programs/leasehold.ts`. Owns the number of libuv's threads: the log's writes and syncs, LevelDB,
 * snapshots and name look-ups share them, and the default of four is too few. libuv reads the number when it first needs a thread. ES
 * modules are loaded by these threads, so the build makes CommonJS of this folder, and this file sets the number first.
 */
import { run } from './program.ts';

// An empty value would leave a single thread.
if (!process.env['UV_THREADPOOL_SIZE']) process.env['UV_THREADPOOL_SIZE'] = '8';
run('leasehold');
