/**
 * Evaluates the shipped alert rules with promtool, on metrics that were scraped from real members and extended over
 * time.
 */
import { spawnSync } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parse } from 'yaml';
import { root } from '../../../scripts/steps.ts';

const rulesFile = join(root, 'cluster/monitoring/alerts.yaml');
export const rules = parse(readFileSync(rulesFile, 'utf8')).groups[0].rules;
export const hasPromtool = spawnSync('promtool', ['--version']).status === 0;

const minutes = 40;
const usedMetrics = new Set(rules.flatMap(({ expr }) => expr.match(/\w+(?=\{job=)/g)));

/** The samples that the rules use, by series, with the labels that Prometheus adds. */
export async function scrape(members) {
  const samples = new Map();
  for (const { name: instance, endpoint } of members) {
    const response = await fetch(`http://${endpoint}/metrics`).catch(() => undefined);
    const page = response === undefined ? 'up 0' : `up 1\n${await response.text()}`;
    for (const [, name, labels = '', value] of page.matchAll(/^(\w+)(?:\{(.*)\})? (\S+)$/gm)) {
      if (usedMetrics.has(name) && Number.isFinite(Number(value))) {
        samples.set(`${name}{job="leasehold",instance="${instance}",${labels}}`, Number(value));
      }
    }
  }
  return samples;
}

/**
 * The first value and the increase per minute. Counters repeat their increase, ages grow, and other gauges stay
 * constant.
 */
function extend(series, before, after) {
  if (/(_total|_bucket|_stalled_seconds)\{/.test(series)) return [before, Math.max(0, after - before)];
  if (/_(frozen|pending|held)_seconds\{/.test(series) && after > 1) return [after, 60];
  // The clock of promtool starts at 0.
  return [series.includes('_timestamp_seconds{') ? after - Date.now() / 1_000 : after, 0];
}

/**
 * The labels of the alerts that fire if the state of `after` lasts, and the events since `before` repeat every minute.
 */
export function firingAlerts(before, after) {
  const input_series = [...after].map(([series, value]) => {
    const [first, step] = extend(series, before.get(series) ?? 0, value);
    return { series, values: `${first.toFixed(3)}+${step.toFixed(3)}x${minutes}` };
  });
  // Expects no alerts, so that promtool lists those that fire.
  const promql_expr_test = [{ expr: 'ALERTS{alertstate="firing"}', eval_time: `${minutes}m`, exp_samples: [] }];
  const output = testRules({ interval: '1m', input_series, promql_expr_test });
  if (!/SUCCESS|got:/.test(output)) throw new Error(output);
  return [...output.matchAll(/\{[^}]*alertname=[^}]*\}/g)].map(([labels]) =>
    Object.fromEntries([...labels.matchAll(/(\w+)="([^"]*)"/g)].map(([, name, value]) => [name, value])),
  );
}

function testRules(test) {
  const directory = mkdtempSync(join(tmpdir(), 'leasehold-alerts-'));
  try {
    const file = join(directory, 'test.json');
    writeFileSync(file, JSON.stringify({ rule_files: [rulesFile], tests: [test] }));
    const { stdout, stderr } = spawnSync('promtool', ['test', 'rules', file], { encoding: 'utf8' });
    return stdout + stderr;
  } finally {
    rmSync(directory, { recursive: true });
  }
}
