/**
 * The documented installations that take too long for CI: globally from git, with pnpm or Yarn, and locked versions.
 * @module-tag extended
 * @module-tag posix
 */
import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { beforeAll, expect, test } from 'vitest';
import { cloneTo } from '../support/clone.ts';
import { tempDir } from '../support/temp.ts';

const home = tempDir('leasehold-install-');
const timeout = 600_000;
const env = Object.fromEntries(
  Object.entries(process.env).filter(([name]) => !/^npm_(config_.*prefix|(?!config))/.test(name)),
);
const sh = async (script) => (await promisify(execFile)('sh', ['-ec', script], { cwd: home, env })).stdout;
const takeLock = `node -e "require('leasehold/server').startMember().then((member) =>
  member.client().lock('job', () => console.log('locked')).then(() => member.close()))"`;

beforeAll(() => cloneTo(join(home, 'clone')));

test('npm installs it globally from git, also over an existing installation', { timeout }, async () => {
  for (const _ of [1, 2]) {
    await sh('npm install --global --prefix="$PWD/global" "git+file://$PWD/clone"');
    expect(await sh(`global/bin/leasectl version; cd global/lib; ${takeLock}`)).toMatch(
      /^leasectl version.*locked\n$/s,
    );
  }
});

test('pnpm installs the package without running scripts', { timeout }, async () => {
  await sh(
    '(cd clone; npm pack); mkdir app; cd app; echo {} >package.json; npx --yes pnpm@12 add --ignore-scripts ../clone/leasehold-*.tgz',
  );
  expect(await sh(`cd app; ${takeLock}`)).toBe('locked\n');
});

test("Yarn installs the package in its default mode, Plug'n'Play", { timeout }, async () => {
  // Yarn looks up the optional native packages of every platform, which a registry mirror may lack.
  const resolutions = Object.fromEntries(['node-unix-socket', 'msgpackr-extract'].map((name) => [name, 'link:./none']));
  const output = await sh(`(cd clone; npm pack) >&2; mkdir -p yarn-app/none; cd yarn-app; touch yarn.lock
    echo '${JSON.stringify({ resolutions })}' >package.json; echo {} >none/package.json
    export YARN_NPM_REGISTRY_SERVER=$(npm config get registry) YARN_UNSAFE_HTTP_WHITELIST='*' YARN_GLOBAL_FOLDER=$PWD/cache
    export YARN_ENABLE_TELEMETRY=0 YARN_ENABLE_SCRIPTS=0 YARN_ENABLE_IMMUTABLE_INSTALLS=0
    yarn='npx --yes --package=@yarnpkg/cli-dist@4 yarn'
    $yarn add ../clone/leasehold-*.tgz >&2; test -f .pnp.cjs; $yarn ${takeLock}`);
  expect(output).toBe('locked\n');
});

test('install-package.sh installs a locked version although a newer one is compatible', {
  timeout,
  tags: ['linux'],
}, async () => {
  const manifest = await sh(`mkdir -p package/dist; cd package
    echo '{"dependencies": {"bcryptjs": "3.0.0"}}' >package.json; npm install --package-lock-only >&2
    mv package-lock.json dist/lockfile.json; sed -i 's/"bcryptjs": "/&^/' package.json dist/lockfile.json
    cd ..; tar -czf locked.tgz package
    sed "s|/opt/leasehold|$PWD/opt|g" clone/cluster/three-nodes/install-package.sh >install.sh; sh install.sh locked.tgz >&2
    cat opt/lib/node_modules/leasehold/node_modules/bcryptjs/package.json`);
  expect(JSON.parse(manifest).version).toBe('3.0.0');
});
