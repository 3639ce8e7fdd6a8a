/** Builds a Go program on Debian's sources of etcd's client. From scratch that takes about a minute of one core. */
import { spawnSync } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { goEnvironment } from '../../scripts/go-environment.ts';

/** `goPath` is the folder that contains the program in `src/<name>`. */
export function buildWithDebian(goPath: URL, name: string, binary: string): void {
  const env = {
    ...goEnvironment(process.env),
    GO111MODULE: 'off',
    GOPATH: `${fileURLToPath(goPath)}:/usr/share/gocode`,
  };
  const { status, stderr } = spawnSync('go', ['build', '-o', binary, name], { env, encoding: 'utf8' });
  if (status !== 0) throw new Error(`the Go program does not compile:\n${stderr}`);
}
