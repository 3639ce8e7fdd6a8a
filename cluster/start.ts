/**
 * `npm start`, from flags to exit code: refuses impossible settings in one line, starts the members, waits for them, prints addresses and
 * first steps, and stops everything on request.
 */
import { existsSync } from 'node:fs';
import { dirname, relative, resolve } from 'node:path';
import { parseArgv, parseSwitch } from '../src/base/argv.ts';
import { DataDirError } from '../src/disk/data-dir-error.ts';
import { dataDirMistake } from '../src/ops/config-files.ts';
import { browserPassword } from '../src/tls/folder.ts';
import { type ClientCertificate, certificateFlags, clientCertificateIn } from './certificates.ts';
import { Cluster } from './cluster.ts';
import { lastTime } from './last-time.ts';
import { clientTarget, layout, memberFlagsOf, type Place, portMistake } from './layout.ts';
import { MemberProcess } from './member-process.ts';

/** The surroundings that `start` needs. */
export interface StartWorld {
  /** The `leasehold.js` to start, and the name of the tool in the printed first steps. */
  readonly memberProgram: string;
  readonly toolCommand: string;
  /** How the user starts this, before flags; `npm start --` by default. */
  readonly command?: string;
  say(line: string): void;
  complain(line: string): void;
  readonly paint: Paint;
  /** Fire on the first and on the second Ctrl-C or SIGTERM. */
  readonly stop: AbortSignal;
  readonly stopNow: AbortSignal;
  /** Called as soon as there are processes to kill if the program crashes. */
  started(cluster: Cluster): void;
}

/** Marks up text with colours, or not at all. */
export interface Paint {
  bold(text: string): string;
  dim(text: string): string;
  green(text: string): string;
  red(text: string): string;
}

const membersMax = 5;
/** A member may take 5 s to hand over and close; plus one second. */
const graceMs = 6_000;
const serveTimeoutMs = 60_000;
const logTailLines = 10;

const helpFor = (command: string): string => `${command}: run a local cluster
  --members N      Number of members: 1, 3 or 5 (default: 3, or as in the existing data)
  --base-port P    Use the client ports P, P+10, P+20 …; each peer port is one higher
                   (default: 2379, 22379, 32379 …, or the ports of the existing data)
  --data-dir D     Folder for data and logs, reused by later starts (default: ./data)
  --tls            Require client certificates, which are created in D/certs
`;

/** Runs until stopped; returns the exit code. */
export async function start(argv: readonly string[], world: StartWorld): Promise<number> {
  const { command = 'npm start --' } = world;
  const read = readFlags(argv, command);
  if (read === 'help') {
    world.say(
      helpFor(command.endsWith(' --') ? command.replace(' --', ' [-- flags]') : `${command} [flags]`).trimEnd(),
    );
    return 0;
  }
  if (typeof read === 'string') {
    world.complain(`leasehold: ${read}`);
    return 2;
  }
  const places = await placesOf(read);
  const taken = typeof places === 'string' ? undefined : await portMistake(places);
  if (typeof places === 'string' || taken !== undefined) {
    world.complain(typeof places === 'string' ? places : `leasehold: ${taken}`);
    return 1;
  }
  return await run(places, read, world);
}

/** Places of the members from flags and earlier data, or an error text of one line. */
async function placesOf({ members, basePort, dataDir }: Wishes): Promise<readonly Place[] | string> {
  const mistake = dataDirMistake(dataDir);
  if (mistake !== undefined) return mistake;
  try {
    const before = await lastTime(dataDir);
    if (before !== undefined && members !== undefined && members !== before.members) {
      const count = before.members === 1 ? 'one member' : `${before.members} members`;
      return `leasehold: --members: the data in ${dataDir} are of ${count}; leave the flag out, or use another --data-dir`;
    }
    return layout({ members: before?.members ?? members ?? 3, basePort, dataDir, lastTime: before });
  } catch (error) {
    if (error instanceof DataDirError) return `leasehold: --data-dir: ${error.message}`;
    throw error;
  }
}

async function run(places: readonly Place[], { dataDir, tls }: Wishes, world: StartWorld): Promise<number> {
  const began = performance.now();
  const again = places.every((place) => existsSync(place.dataDir));
  world.say(`starting ${places.map((place) => place.name).join(', ')}${again ? ' on the data of last time' : ''} …`);
  const certs = resolve(dataDir, 'certs');
  const names = places.map(({ name }) => name);
  const client = tls ? clientCertificateIn(certs, names) : undefined;
  const settings = { program: world.memberProgram, ownGroup: true, tls: client?.pem };
  const flagsOf = (place: Place): readonly string[] =>
    tls
      ? [...memberFlagsOf(place, places, { scheme: 'https' }), ...certificateFlags(certs, place.name)]
      : memberFlagsOf(place, places);
  const cluster = new Cluster(places.map((place) => new MemberProcess(place, flagsOf(place), settings)));
  world.started(cluster);
  world.stopNow.addEventListener('abort', () => cluster.kill());
  const stopped = new Promise<void>((tell) => {
    if (world.stop.aborted) tell();
    world.stop.addEventListener('abort', () => tell());
  });
  const served = await Promise.race([cluster.serving(serveTimeoutMs), stopped.then(() => undefined)]);
  if (served?.type === 'died' || served?.type === 'late') {
    const late = `no leader after ${serveTimeoutMs / 1000} s`;
    world.complain(
      `leasehold: ${served.type === 'late' ? late : `${served.member.name} ended (${served.how}) before it served`}`,
    );
    for (const member of cluster.members) if (served.type === 'late' || !member.running) showTail(member, world);
    await cluster.shutDown(graceMs);
    return 1;
  }
  if (served?.type === 'serving') {
    const seconds = (performance.now() - began) / 1_000;
    announce(
      { places, pids: cluster.members.map(({ pid }) => pid), leader: served.leader.name, seconds, client },
      world,
    );
  }
  const gone = cluster.watch((member, how) => mourn(member, how, cluster, world));
  const first = await Promise.race([stopped.then(() => 'stopped'), gone.then(() => 'gone')]);
  if (first === 'gone') {
    world.complain('leasehold: no member is left');
    return 1;
  }
  world.say('stopping …');
  const killed = (await cluster.shutDown(graceMs)).map(({ name }) => name);
  if (killed.length > 0)
    world.complain(`leasehold: ${killed.join(', ')} did not stop in ${graceMs / 1000} s and had to be killed`);
  world.say(`stopped; data is kept in ${shown(dirname(places[0]?.dataDir ?? ''))}`);
  return killed.length === 0 ? 0 : 1;
}

/** The flags' values; undefined if the data decide. */
interface Wishes {
  readonly members: number | undefined;
  readonly basePort: number | undefined;
  readonly dataDir: string;
  readonly tls: boolean;
}

/** The wishes, `help`, or a mistake. */
function readFlags(argv: readonly string[], command: string): Wishes | string {
  const parsed = parseArgv(argv, [
    { name: 'members', kind: 'value' },
    { name: 'base-port', kind: 'value' },
    { name: 'data-dir', kind: 'value' },
    { name: 'tls', kind: 'switch' },
    { name: 'help', short: 'h', kind: 'switch' },
  ]);
  if (parsed.type === 'unknownFlag') {
    const hint = parsed.nearest === undefined ? '' : ` (did you mean --${parsed.nearest}?)`;
    return `unknown flag --${parsed.flag}${hint}; see ${command} --help`;
  }
  if (parsed.type === 'missingValue') return `--${parsed.flag} needs a value`;
  if (parsed.flags.has('help')) return 'help';
  const [extra] = parsed.args;
  if (extra !== undefined) return `${JSON.stringify(extra)} is no flag; see ${command} --help`;
  const members = parsed.flags.get('members');
  if (members !== undefined && !/^[135]$/.test(members))
    return `--members: ${JSON.stringify(members)} is not 1, 3 or ${membersMax}`;
  const base = parsed.flags.get('base-port');
  const highest = 65_535 - (membersMax - 1) * 10 - 1;
  if (base !== undefined && !(/^\d+$/.test(base) && Number(base) >= 1 && Number(base) <= highest)) {
    return `--base-port: ${JSON.stringify(base)} is not a port from 1 to ${highest}`;
  }
  const dataDir = parsed.flags.get('data-dir') ?? 'data';
  if (dataDir === '') return '--data-dir: is empty; name a directory, as in --data-dir=data';
  const number = (text: string | undefined): number | undefined => (text === undefined ? undefined : Number(text));
  const tls = parseSwitch(parsed.flags.get('tls') ?? 'false');
  if (tls === undefined) return `--tls: ${JSON.stringify(parsed.flags.get('tls'))} is neither true nor false`;
  return { members: number(members), basePort: number(base), dataDir, tls };
}

interface Announced {
  readonly places: readonly Place[];
  readonly pids: readonly number[];
  readonly leader: string;
  readonly seconds: number;
  /** With TLS. */
  readonly client: ClientCertificate | undefined;
}

function announce({ places, pids, leader, seconds, client }: Announced, world: StartWorld): void {
  const { bold, dim, green } = world.paint;
  const scheme = client === undefined ? 'http' : 'https';
  const targets = places.map((place) => (client === undefined ? '' : 'https://') + clientTarget(place));
  const files =
    client === undefined
      ? ''
      : ` --cacert=${shown(client.paths.ca)} --cert=${shown(client.paths.cert)} --key=${shown(client.paths.key)}`;
  world.say(
    green(
      `${places.length === 1 ? 'one member serves' : `${places.length} members serve`} after ${seconds.toFixed(1)} s`,
    ),
  );
  for (const [i, place] of places.entries()) {
    const role = place.name === leader ? bold('leader  ') : 'follower';
    world.say(
      `  ${place.name}  ${scheme}://${clientTarget(place)}  ${role}  ${dim(`pid ${pids[i]}  log ${shown(place.logFile)}`)}`,
    );
  }
  const [first = ''] = places.map((place) => `${scheme}://${clientTarget(place)}`);
  world.say(`in a browser: ${first}/console`);
  if (client !== undefined) {
    world.say(
      `  import ${shown(client.paths.browser)} there first, as your certificate; its password is ${browserPassword}`,
    );
    world.say(`  and ${shown(client.paths.ca)} as an authority, or go on past the browser's warning`);
  }
  world.say('try:');
  if (process.platform !== 'win32') world.say('  export ETCDCTL_API=3');
  world.say(`  etcdctl --endpoints=${targets.join(',')}${files} lease grant 60`);
  world.say(`  ${world.toolCommand} --endpoints=${targets.join(',')}${files} endpoint status -w table`);
  world.say('Ctrl-C stops everything.');
}

function mourn(member: MemberProcess, how: string, cluster: Cluster, world: StartWorld): void {
  const left = cluster.members.filter((one) => one.running).length;
  world.complain(world.paint.red(`${member.name} ended: ${how}; ${left} of ${cluster.members.length} members left`));
  showTail(member, world);
  world.complain(`  bring it back with: node ${[member.program, ...member.flags].map(quoted).join(' ')}`);
}

/** Quotes a word for a shell. */
function quoted(word: string): string {
  if (process.platform === 'win32') return `"${word}"`;
  return /^[\w@%+=:,./-]+$/.test(word) ? word : `'${word.replaceAll("'", "'\\''")}'`;
}

function showTail(member: MemberProcess, world: StartWorld): void {
  world.complain(`  the end of ${shown(member.logFile)}:`);
  for (const line of member.logTail(logTailLines).split('\n')) world.complain(world.paint.dim(`    ${line}`));
}

/** A path for display: relative if it is below the current directory. */
function shown(path: string): string {
  const near = relative('.', path);
  return near.startsWith('..') ? path : near;
}
