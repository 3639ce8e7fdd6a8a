/** A single member process on free ports, started with a custom command and environment. */
import { onTestFinished } from 'vitest';
import { buildMemberFlags, clientTarget, freeLayout } from '../../../cluster/launcher/layout.ts';
import { defaultProgram, MemberProcess } from '../../../cluster/launcher/member-process.ts';
import { tempDir } from '../../support/temp.ts';

export interface StandaloneOptions {
  readonly env?: Readonly<Record<string, string>>;
  readonly flags?: readonly string[];
  /** A wrapper command for `node …`, such as `prlimit`. */
  readonly command?: readonly string[];
  /** The host in its client URLs. */
  readonly host?: string;
}

/** Resolves when the member is ready. It is killed at the end of the test. */
export async function startStandalone({
  env,
  flags = [],
  command = [],
  host = '127.0.0.1',
}: StandaloneOptions = {}): Promise<MemberProcess> {
  const [spec] = await freeLayout(1, tempDir('leasehold-alone-'));
  const baseFlags = buildMemberFlags(spec, [spec]).map((flag) =>
    flag.replace(clientTarget(spec), `${host}:${spec.clientPort}`),
  );
  const member = new MemberProcess(spec, [...baseFlags, ...flags], {
    command: [...command, process.execPath, defaultProgram],
    env: { UV_THREADPOOL_SIZE: undefined, ...env },
  });
  member.start();
  onTestFinished(() => member.stop('SIGKILL'));
  await member.ready(60_000);
  return member;
}
