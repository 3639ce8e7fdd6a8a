/**
 * `npm run chaos`: injects faults into a local three-member cluster under load, and reports invariant violations. Most
 * faults do not need root. Every run is bounded, and prints its seed at the start and the end.
 */
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { CommandLine } from '../command-line.ts';
import { checkNamespaceSupport, runWithNamespaces, usesNamespaces } from '../launcher/namespaces.ts';
import { type ChaosFault, chaosFaults } from './faults.ts';
import { describeNotRun } from './page.ts';
import { renderReport } from './report.ts';
import { type ChaosOptions, type ChaosReport, runChaos } from './scenario.ts';
import { describeTrend } from './soak/growth.ts';
import { runSoak } from './soak/scenario.ts';

const help = `Usage: npm run chaos -- [flags]

Starts three members as processes, with a proxy on every peer link, under leases kept alive by npm's etcd3 (unmodified), leases
that nobody renews, and a stream of puts. Then it injects faults in rounds. No renewed lease may be lost, none may expire early, the
others must expire in time, every acknowledged put must exist, and all members must have the same state.

  --minutes=N      cycle through the faults for this long (fractions allowed), and write an HTML report
  --fault=LIST     comma-separated                      (default kill,stop,cut,drop; with --minutes all)
                     kill, stop      SIGKILL or, for 5 s, SIGSTOP of the leader
                     cut, drop       reset or blackhole the leader's peer links; its client port stays open
                     machine         drop a member's incoming packets, outgoing packets, or both, for 5 s; needs root
                     power           SIGKILL of all members at once
                     restart         a rolling restart with SIGTERM, as in an upgrade
                     replace         kill a member, wipe its disk, and add a replacement
                     far             20 to 100 ms between members, as in three zones; the leader is killed meanwhile
                     slow-disk       synced writes of a member take up to 1 s for 5 s, or fail
                     full-disk       a member's disk is full for 5 s; needs root, as a small disk is mounted
  --soak           instead of these faults: add, remove, restart and damage members under light traffic, with TLS and authentication.
                   Also fails if the heap, files or metric series of a member grow, or on a client error that the running operation
                   does not explain. Takes --minutes (default 15), --leases (default 50), --seed and -w
  --rounds=N       rounds of each fault                              (default 20)
  --leases=N       leases kept alive, and as many that nobody renews (default 1000)
  --ttl=SECONDS    TTL of the renewed leases                         (default 15)
  --heartbeat-interval=MS, --election-timeout=MS   of the members    (default 100, 1000)
  --seed=0x…       repeat a run's random choices                     (default: random)
  -w json          print one JSON object per fault, or one for the whole run with --minutes
  --help
`;

const faultFlags = ['fault', 'rounds', 'ttl', 'heartbeat-interval', 'election-timeout'];
const commandLine: CommandLine = new CommandLine({
  name: 'chaos',
  help,
  values: [...faultFlags, 'minutes', 'leases', 'seed', 'write-out'],
  switches: ['soak'],
});
const { flags } = commandLine;
const json = commandLine.choice('write-out', ['text', 'json']) === 'json';
const isSoak = flags.has('soak');
const faultFlag = faultFlags.find((name) => flags.has(name));
if (isSoak && faultFlag !== undefined) commandLine.fail(`--soak and --${faultFlag} exclude each other`);
const minutes = Number(flags.get('minutes') ?? 15);
const isTimed = flags.has('minutes');
if (!(minutes > 0 && minutes <= 1_440)) commandLine.fail('--minutes must be a number above 0, and 1440 at most');
if (isTimed && flags.has('rounds')) commandLine.fail('--minutes and --rounds exclude each other');
const defaultFaults = isTimed ? chaosFaults.join(',') : 'kill,stop,cut,drop';
const selectedFaults = (flags.get('fault') ?? defaultFaults).split(',') as ChaosFault[];
const unknownFault = selectedFaults.find((fault) => !chaosFaults.includes(fault));
if (unknownFault !== undefined) commandLine.fail(`--fault=${unknownFault} is not one of ${chaosFaults.join(', ')}`);
const seed = commandLine.seed();
const seedText = flags.get('seed') ?? `0x${seed.toString(16)}`;
const log = (line: string): void => {
  if (!json) process.stdout.write(`${line}\n`);
};
const leases = commandLine.count('leases', isSoak ? 50 : 1_000);
const folder = fileURLToPath(new URL(`../../.cache/chaos/${seedText}/`, import.meta.url));
const repeatedFlags = [...flags]
  .filter(([name]) => name !== 'seed' && name !== 'write-out')
  .map(([name, value]) => (name === 'soak' ? '--soak' : `--${name}=${value}`));
const repeat = `npm run chaos -- ${[...repeatedFlags, `--seed=${seedText}`].join(' ')}`;
const options: Omit<ChaosOptions, 'faults' | 'duration'> = {
  seed,
  log,
  leases,
  renewedTtlSeconds: commandLine.count('ttl', 15),
  heartbeatMs: commandLine.count('heartbeat-interval', 100),
  electionMs: commandLine.count('election-timeout', 1000),
  expiringTtlSecondsMax: 60,
};

if (!isSoak && selectedFaults.includes('machine') && !usesNamespaces) {
  const reason = checkNamespaceSupport();
  if (reason === undefined) process.exit(await runWithNamespaces());
  log(`machine is left out: ${reason}`);
  selectedFaults.splice(selectedFaults.indexOf('machine'), 1);
  if (selectedFaults.length === 0) process.exit(1);
}

// Exit normally, so that cleanup such as unmounting the small disk runs.
for (const signal of ['SIGINT', 'SIGTERM'] as const) process.once(signal, () => process.exit(130));
const violationCount = await (isSoak ? runSoakScenario() : isTimed ? runTimed() : runRounds());
log(`seed ${seedText}: ${violationCount === 0 ? 'no violations' : `${violationCount} violations`}`);
process.exit(violationCount === 0 ? 0 : 1);

async function runRounds(): Promise<number> {
  let count = 0;
  for (const fault of selectedFaults) {
    log(`chaos ${fault}, seed ${seedText}`);
    const report = await runChaos({
      ...options,
      faults: [fault],
      duration: { rounds: commandLine.count('rounds', 20) },
    });
    count += report.violations.length;
    if (json) process.stdout.write(`${JSON.stringify(report)}\n`);
    else print(report);
  }
  return count;
}

async function runTimed(): Promise<number> {
  log(`chaos for ${minutes} minutes with ${selectedFaults.join(', ')}; seed ${seedText}`);
  const lasts = { seconds: 60 * minutes };
  // The run waits for the last leases to expire, so a short run uses short TTLs.
  const silentTtlSecondsMax = Math.max(6, Math.min(30, Math.round(20 * minutes)));
  const report = await runChaos({
    ...options,
    faults: selectedFaults,
    duration: lasts,
    expiringTtlSecondsMax: silentTtlSecondsMax,
    logDirectory: folder,
  });
  const page = join(folder, 'report.html');
  mkdirSync(folder, { recursive: true });
  writeFileSync(page, renderReport(report, repeat));
  if (json) process.stdout.write(`${JSON.stringify({ ...report, repeat, page })}\n`);
  else print(report);
  log(`  repeat it with: ${repeat}`);
  log(`  report: ${page}`);
  return report.violations.length;
}

async function runSoakScenario(): Promise<number> {
  log(`soak for ${minutes} minutes; seed ${seedText}`);
  const report = await runSoak({ seconds: 60 * minutes, leases, seed, log, logDirectory: folder });
  if (json) process.stdout.write(`${JSON.stringify({ ...report, repeat })}\n`);
  log(`  ${report.operations} operations in ${report.seconds.toFixed(0)} s; ${report.membersAdded} members added`);
  log(`  ${report.putsAcknowledged} puts acknowledged, ${report.renewals} renewals, ${report.sessions} short sessions`);
  log(`  ${report.clientErrors} client errors, including connections to stopped members`);
  for (const trend of report.trends) log(`  ${describeTrend(trend)}`);
  for (const violation of report.violations.slice(0, 20)) log(`  VIOLATION ${violation}`);
  log(`  repeat it with: ${repeat}`);
  return report.violations.length;
}

function print(report: ChaosReport): void {
  log(`  ${report.rounds} rounds in ${report.seconds.toFixed(0)} s; ${report.renewals} renewals by etcd3`);
  if (report.faultsNotRun.length > 0) log(`  ${describeNotRun(report.faultsNotRun)}`);
  const lagSeconds = (report.worstLagMs / 1_000).toFixed(2);
  log(`  ${report.silentEnded} leases expired, worst lag ${lagSeconds} s excluding leader changes`);
  log(`  ${report.unplannedElections} elections besides one for each fault`);
  log(`  ${report.putsAcknowledged} puts acknowledged, ${report.putsUnknown} unknown`);
  log(`  ${report.cutRenewalsAcknowledged} renewals acknowledged by a member whose peer links were cut`);
  log(
    `  writes unavailable: median ${report.unavailableMs.median.toFixed(0)} ms, longest ${report.unavailableMs.max.toFixed(0)} ms`,
  );
  for (const violation of report.violations.slice(0, 20)) log(`  VIOLATION ${violation}`);
  log(`  ${report.violations.length} violations`);
}
