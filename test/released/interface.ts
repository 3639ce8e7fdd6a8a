/** Lists what a built checkout offers to programs, one fact per line, by running it. */
import { execFileSync } from 'node:child_process';
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import protobuf from 'protobufjs';
import { ProcessCluster } from '../../cluster/launcher/cluster.ts';

const pages = ['health', 'livez', 'readyz', 'version', 'metrics', 'state', 'console', 'debug/vars'];

export async function describeInterface(checkout: string): Promise<string[]> {
  const protocol = describeProtocol(checkout);
  const routes = protocol.flatMap((line) => /^rpc .* at (\/\S+)$/.exec(line)?.[1] ?? []);
  const lines = [
    ...describePackage(checkout),
    ...describeFlags(checkout),
    ...(await describeLeasectl(checkout)),
    ...protocol,
    ...(await describeMember(checkout, routes)),
  ];
  return [...new Set(lines)].sort();
}

function runNode(checkout: string, args: string[]) {
  return execFileSync(process.execPath, args, { cwd: checkout, encoding: 'utf8' });
}

function manifestOf(checkout: string) {
  return JSON.parse(readFileSync(join(checkout, 'package.json'), 'utf8'));
}

function describePackage(checkout: string) {
  const { bin, exports } = manifestOf(checkout);
  const modules = Object.keys(exports)
    .filter((path) => !path.endsWith('.json'))
    .map((path) => path.replace('.', 'leasehold'));
  const script = `for (const module of ${JSON.stringify(modules)})
    for (const name of Object.keys(await import(module))) console.log('export', module, name);`;
  return [
    ...Object.entries(bin).map(([name, path]) => `bin ${name} ${path}`),
    ...runNode(checkout, ['--input-type=module', '-e', script]).trim().split('\n'),
  ];
}

function flagsIn(help: string, command: string) {
  return [...help.matchAll(/^ {2,6}(?:(-\w), )?(--[\w-]+)/gm)].flatMap(([, ...names]) =>
    names.filter(Boolean).map((name) => `flag ${command} ${name}`),
  );
}

function describeFlags(checkout: string) {
  const { bin } = manifestOf(checkout);
  const helpOf = (program: string, ...args: string[]) => runNode(checkout, [bin[program], ...args, '--help']);
  return [
    ...flagsIn(helpOf('leasehold'), 'leasehold'),
    ...['init', 'restore'].flatMap((command) => flagsIn(helpOf('leasehold', command), `leasehold ${command}`)),
    ...flagsIn(helpOf('leasehold-cluster'), 'leasehold-cluster'),
  ];
}

async function describeLeasectl(checkout: string) {
  const load = (name: string) => import(pathToFileURL(join(checkout, 'dist/tools/cli', `${name}.js`)).href);
  const [{ allCommands: commands }, { allGlobalFlags: globalFlags }] = await Promise.all([
    load('command-table'),
    load('global-flags'),
  ]);
  const describe = (command: string, flags) => [
    `command ${command}`,
    ...flags.flatMap(({ name, short }) =>
      [`--${name}`, ...(short ? [`-${short}`] : [])].map((flag) => `flag ${command} ${flag}`),
    ),
  ];
  return [
    ...describe('leasectl', globalFlags),
    ...commands.flatMap(({ name, flags = [] }) => describe(`leasectl ${name}`, flags)),
  ];
}

function describeProtocol(checkout: string) {
  const root = new protobuf.Root();
  for (const file of readdirSync(join(checkout, 'proto'), { recursive: true, encoding: 'utf8' })) {
    if (file.endsWith('.proto') && !file.startsWith('google')) {
      protobuf.parse(readFileSync(join(checkout, 'proto', file), 'utf8'), root, { keepCase: true });
    }
  }
  return describeNamespace(root);
}

function describeNamespace({ fullName, fieldsArray = [], methodsArray = [], nestedArray = [], values = {} }): string[] {
  const type = (name: string, modifier: string | false | undefined) => `${modifier || ''}${name.split('.').at(-1)}`;
  return [
    ...Object.entries(values).map(([name, number]) => `enum ${fullName}.${name} = ${number}`),
    ...fieldsArray.map(
      (field) => `field ${field.fullName} = ${field.id} ${type(field.type, field.repeated && 'repeated ')}`,
    ),
    ...methodsArray.flatMap((method) => [
      `rpc ${method.fullName}(${type(method.requestType, method.requestStream && 'stream ')}) ${type(method.responseType, method.responseStream && 'stream ')}`,
      ...[...JSON.stringify(method.parsedOptions ?? []).matchAll(/"post":"([^"]+)"/g)].map(
        ([, path]) => `rpc ${method.fullName} at ${path}`,
      ),
    ]),
    ...nestedArray.flatMap(describeNamespace),
  ];
}

/** The routes that a member serves, and its metrics apart from those of Node and the operating system. */
async function describeMember(checkout: string, routes: string[]) {
  const cluster = await ProcessCluster.start({
    members: 1,
    proxied: false,
    program: join(checkout, 'dist/bin/leasehold.js'),
  });
  try {
    await cluster.ready(60_000);
    const request = async (path: string, init?: RequestInit) => {
      const response = await fetch(`http://${cluster.endpoints[0]}${path}`, init);
      return { status: response.status, text: await response.text() };
    };
    const metrics = (await request('/metrics')).text.matchAll(/^# TYPE (?!nodejs_|process_|os_)(.+)$/gm);
    const lines = [...metrics].map(([, nameAndType]) => `metric ${nameAndType}`);
    for (const page of pages) if ((await request(`/${page}`)).status === 200) lines.push(`route GET /${page}`);
    // The invalid timeout ends each request before it has any effect.
    const init = { method: 'POST', headers: { 'Grpc-Timeout': 'invalid' } };
    for (const path of routes) if ((await request(path, init)).status === 400) lines.push(`route POST ${path}`);
    return lines;
  } finally {
    await cluster.stop();
  }
}
