/**
 * Ends a program that runs under an older Node.js, as is common with the short PATH of cron. Such a Node.js would fail
 * with a syntax error, so this file is loaded before any other, is not compiled, and must use only old syntax.
 */
const oldestMajor = 26;

if (Number.parseInt(process.versions.node, 10) < oldestMajor) {
  const found = `${process.execPath} is ${process.versions.node}`;
  const remedy = 'install it from https://nodejs.org, or put it first on the PATH';
  process.stderr.write(`leasehold needs Node.js ${oldestMajor} or later, but ${found}; ${remedy}\n`);
  process.exit(1);
}
