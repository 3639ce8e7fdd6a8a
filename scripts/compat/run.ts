/** Runs each client against leasehold and then etcd, and keeps its output if a check fails. */

import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { etcdRevisions } from '../../cluster/launcher/layout.ts';
import { progress } from '../bench/report.ts';
import { type Check, type Client, completionCheck, MissingPrerequisite, type Run } from './client.ts';
import { Cluster, type Server } from './cluster.ts';
import { compareChecks, type Gap, type Verdict } from './verdict.ts';

/** One row of the table. */
export interface Result {
  readonly client: string;
  readonly version: string;
  readonly what: string;
  readonly verdict?: Verdict;
  /** The checks of a client that runs only against leasehold. */
  readonly checks?: readonly Check[];
  /** Why it was skipped. */
  readonly skipped?: string;
  /** The folder with its output, if a check failed. */
  readonly outputs?: string;
}

export interface Sides {
  readonly ours: Server;
  readonly etcd: Server;
}

export async function runClient(client: Client, sides: Sides, gaps: readonly Gap[], outputs: string): Promise<Result> {
  const { name, version, what } = client;
  const about = { client: name, version, what };
  let run: Run;
  try {
    run = await client.prepare();
  } catch (error) {
    if (!(error instanceof MissingPrerequisite)) throw error;
    progress(`${name}: skipped: ${error.message}`);
    return { ...about, skipped: error.message };
  }
  const ours = await runOn(sides.ours, client, run);
  if (client.isLeaseholdOnly === true) {
    const result = { ...about, checks: ours.checks, verdict: compareChecks(name, ours.checks, [], gaps) };
    if (result.verdict.failures.length === 0) return result;
    mkdirSync(outputs, { recursive: true });
    writeFileSync(join(outputs, `${name}.leasehold.txt`), ours.text);
    return { ...result, outputs };
  }
  const etcd = await runOn(sides.etcd, client, run);
  const verdict = compareChecks(name, ours.checks, etcd.checks, gaps);
  progress(
    `${name} ${version}: ${verdict.ours.passed} of ${verdict.ours.of}, etcd ${verdict.etcd.passed} of ${verdict.etcd.of}`,
  );
  if (verdict.failures.length === 0 && verdict.etcd.passed === verdict.etcd.of) return { ...about, verdict };
  mkdirSync(outputs, { recursive: true });
  const failed = verdict.failures.map(({ check, why }) => `FAILED ${check}: ${why}\n`).join('');
  writeFileSync(join(outputs, `${name}.leasehold.txt`), `${failed}\n${ours.text}`);
  writeFileSync(join(outputs, `${name}.etcd.txt`), etcd.text);
  return { ...about, verdict, outputs };
}

async function runOn(server: Server, client: Client, run: Run): Promise<{ checks: readonly Check[]; text: string }> {
  progress(`${client.name} ${client.version}: on ${server.name}`, false);
  const printed: string[] = [];
  const { members, security, isLeaseholdOnly, startsAtRevisionOne } = client;
  const extraFlags = startsAtRevisionOne && server.name === 'leasehold' ? [etcdRevisions] : [];
  const cluster = await Cluster.start(server, { members, security, extraFlags, isProxied: isLeaseholdOnly });
  let checks: readonly Check[];
  try {
    checks = await run(cluster, (text) => void printed.push(text));
  } catch (error) {
    checks = [{ name: completionCheck, failed: error instanceof Error ? error.message : String(error) }];
  } finally {
    printed.push(`\n${cluster.logTails()}\n`);
    await cluster.stop();
  }
  return { checks, text: printed.join('') };
}
