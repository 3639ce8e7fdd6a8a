#!/usr/bin/env node
/** Entry point of `leasectl`. */

require('./check-node.cjs');

// Any user of the machine can read a process's arguments. Its title takes their place.
const namesSecret = /^(user$|--[\w-]*(user|password|token)(=|$))|"client"/;
if (process.argv.some((word) => namesSecret.test(word))) process.title = 'leasectl';

// Compiling the program takes a third of a short command. The cache is executed, so it lies in the home folder of the
// account itself, which `sudo -E` does not change.
try {
  require('node:module').enableCompileCache(`${require('node:os').userInfo().homedir}/.cache/leasehold`);
} catch {
  // The account has no home folder.
}
require('../programs/leasectl.cjs');
