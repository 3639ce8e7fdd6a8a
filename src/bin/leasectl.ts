#!/usr/bin/env node
/** Entry point of `leasectl`. */

// Any user of the machine can read a process's arguments. Its title takes their place.
const namesSecret = /^(user$|--[\w-]*(user|password|token)(=|$))|"client"/;
if (process.argv.some((word) => namesSecret.test(word))) process.title = 'leasectl';
require('../programs/leasectl.cjs');
