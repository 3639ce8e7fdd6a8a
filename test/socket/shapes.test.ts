/** A collection between the first sockets of a process. It needs a process of its own, without a socket for its output. */
import { spawnSync } from 'node:child_process';
import { expect, test } from 'vitest';

const shapes = new URL('../../src/socket/shapes.ts', import.meta.url).href;

/** Whether the tenth socket has fields, and is no dictionary. */
function isFast(keeps: boolean, made: string): boolean {
  const script = `
    import { Socket } from 'node:net';
    import { TLSSocket } from 'node:tls';
    import { keepSocketShapes } from '${shapes}';
    const hasFields = new Function('socket', 'return %HasFastProperties(socket)');
    if (${keeps}) keepSocketShapes(true);
    for (let i = 0; i < 10; i++) {
      process.exitCode = hasFields(${made}.destroy()) ? 10 : 11;
      await new Promise((resolve) => setTimeout(resolve, 5));
      gc();
    }`;
  const args = ['--expose-gc', '--allow-natives-syntax', '--import', 'tsx', '--input-type=module', '-e', script];
  const { status } = spawnSync(process.execPath, args, { stdio: 'ignore' });
  expect([10, 11]).toContain(status);
  return status === 10;
}

test.each(['new Socket()', 'new TLSSocket(new Socket())'])('%s stays fast if its shape is kept', (made) => {
  expect(isFast(true, made)).toBe(true);
  // A later V8 may need no help.
  if (process.versions.v8.startsWith('11.')) expect(isFast(false, made)).toBe(false);
});
