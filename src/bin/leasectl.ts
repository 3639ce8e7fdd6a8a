#!/usr/bin/env node
/** Entry point of `leasectl`. */

require('./check-node.cjs');

// Any user of the machine can read a process's arguments. Its title takes their place.
const namesSecret = /^(user$|--[\w-]*(user|password|token)(=|$))|"client"/;
if (process.argv.some((word) => namesSecret.test(word))) process.title = 'leasectl';

const { runWithCodeCache } = require('./code-cache.js');
if (!runWithCodeCache(require.resolve('../programs/leasectl.cjs'))) require('../programs/leasectl.cjs');
