/** Runs the etcdctl of the reference etcd, which is the version that leasehold reports. */
import { spawn } from 'node:child_process';
import { dirname, join } from 'node:path';
import type { Target } from '../support/etcd-cluster.ts';
import { referenceEtcd } from '../support/etcd-programs.ts';

/** Returns the output with numbers masked, followed by the exit code. `folder` is the working directory. */
export function runReferenceEtcdctl(target: Target, args: readonly string[], folder?: string): Promise<string> {
  const program = join(dirname(referenceEtcd ?? ''), 'etcdctl');
  const child = spawn(program, ['--endpoints', target.endpoints.join(','), ...args], { cwd: folder });
  let out = '';
  for (const stream of [child.stdout, child.stderr]) stream.on('data', (chunk: Buffer) => (out += chunk.toString()));
  return new Promise((resolve, reject) => {
    child.on('error', reject);
    child.on('close', (code) => {
      const lines = out.split('\n').filter((line) => !line.startsWith('{"level":'));
      const text = lines.join('\n').replace(/\b[0-9a-f]{12,20}\b|\b\d+(\.\d+)?( ?[kMG]i?B|ms|µs|s|%)?/g, '#');
      resolve(`${text}exit ${code}`);
    });
  });
}
