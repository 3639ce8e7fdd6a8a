#!/usr/bin/env node
/**
 * Entry point of `leasehold`. Enlarges libuv's thread pool, because four threads are too few for the WAL, LevelDB,
 * snapshots and DNS lookups together. libuv reads the size when it first needs a thread, and loading an ES module needs
 * one. The build therefore emits the entry points as CommonJS, so that the size is set in time.
 */

require('./check-node.cjs');
// An empty value would leave a single thread.
if (!process.env['UV_THREADPOOL_SIZE']) process.env['UV_THREADPOOL_SIZE'] = '8';
const { runWithCodeCache } = require('./code-cache.js');
if (!runWithCodeCache(require.resolve('../programs/leasehold.cjs'))) require('../programs/leasehold.cjs');
