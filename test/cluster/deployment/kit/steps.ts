/** What all tests of `npm run kit` share. */
import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { retry } from '../../../../cluster/launcher/poll.ts';

/** The folder that prepare.sh has filled. */
export const kit = process.env.KIT;
export const { version } = JSON.parse(readFileSync('package.json', 'utf8'));

const dockerfile = readFileSync('cluster/containers/Dockerfile', 'utf8');
const instruction = (name) => [...dockerfile.matchAll(new RegExp(`^${name} (.*)`, 'gm'))].at(-1)[1];

/** The Dockerfile's settings, as an image's configuration has them. */
export const imageConfig = {
  Env: [instruction('ENV').replace('$PATH', '/usr/local/bin:/usr/bin:/bin')],
  User: instruction('USER'),
  WorkingDir: instruction('WORKDIR'),
  Entrypoint: JSON.parse(instruction('ENTRYPOINT')),
};

export function log(text) {
  process.stdout.write(`${new Date(performance.now()).toISOString().slice(14, 19)} ${text}\n`);
}

/** Runs a shell script in `kit`. */
export function run(script) {
  return execFileSync('sh', ['-ec', script], { cwd: kit, encoding: 'utf8', stdio: 'pipe' });
}

/** Like `retry`, for attempts that start programs. */
export function eventually(attempt, seconds = 180) {
  return retry(attempt, seconds * 1_000, 2_000);
}
