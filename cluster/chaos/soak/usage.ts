/** Measures the resources that a running member uses. */
import { existsSync, readFileSync, rmSync } from 'node:fs';
import { sendRequest } from '../../launcher/http.ts';
import type { MemberProcess } from '../../launcher/member-process.ts';
import { until } from '../../launcher/poll.ts';
import { listFiles } from '../damage/file-faults.ts';
import type { Usage } from './growth.ts';

/** The member must have been started with `FAULT_GC_REPORT=gcReportPath`. */
export async function measureUsage(member: MemberProcess, gcReportPath: string): Promise<Usage> {
  rmSync(gcReportPath, { force: true });
  member.signal('SIGUSR2');
  const heapBytes = await until(
    () => existsSync(gcReportPath) && readFileSync(gcReportPath, 'utf8'),
    `the heap size of ${member.name}`,
  );
  const page = await sendRequest(member, 'metrics', { timeoutMs: 30_000 });
  const series = (await page.text()).split('\n').filter((line) => /^\w/.test(line));
  const openFiles = Number(series.find((line) => line.startsWith('process_open_fds '))?.split(' ')[1]);
  if (!(openFiles > 0)) throw new Error(`${member.name} does not report its open files; the soak scenario needs Linux`);
  return {
    heapKiB: Math.round(Number(heapBytes) / 1_024),
    openFiles,
    dataFiles: listFiles(member.dataDir).length,
    metricSeries: series.length,
  };
}
