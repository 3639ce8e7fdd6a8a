/**
 * Verifies a backend's tables and loads the state directly from its files (docs/decisions/0040).
 *
 * Key versions are in two places: those from older formats or a restore are in LevelDB's tables, and the rest in
 * append-only files (docs/internals/storage.md#version-files). In LevelDB's key order, the versions are followed by the
 * catalog of those files, with other records on both sides.
 */

import { randomInt } from 'node:crypto';
import { readdir } from 'node:fs/promises';
import { StateLoader } from '../../core/state/state-loader.ts';
import type { StateMachine } from '../../core/state/state-machine.ts';
import type { RecordOrPack } from '../../core/store/backend.ts';
import { BackendCorruption } from '../../core/store/records/verifier.ts';
import type { Scheduler } from '../../platform/scheduler.ts';
import { tablesInUse } from './leveldb/manifest.ts';
import { findTableDamage } from './leveldb/table-check.ts';
import { mergeTables, type RecordVisitor, type TableRange } from './leveldb/table-merge.ts';
import { type CatalogEntry, CatalogReader, catalogRange } from './version-files/catalog.ts';
import { visitVersions } from './version-files/read.ts';

/**
 * Checks the tables in use, or all if the manifest is unreadable. A table that was compacted during a scan stays on
 * disk until the next compaction, and neither LevelDB nor a scrub reads it. Returns the first damage, in one line.
 */
export async function checkTables(directory: string, scheduler: Scheduler): Promise<string | undefined> {
  const inUse = await tablesInUse(directory, scheduler).catch(() => undefined);
  const isNeeded = (name: string): boolean => inUse?.has(name.replace('.sst', '.ldb')) ?? true;
  const names = (await readdir(directory)).filter((name) => /\.(ldb|sst)$/.test(name) && isNeeded(name)).sort();
  return findTableDamage({ directory, names }, scheduler);
}

/**
 * Visits all records in key order. Returns false if `visit` stopped the scan. Set `verifiesDigest` if
 * the caller verifies the digest; redundant file checksums are then skipped.
 */
export async function visitRecords(
  fullRange: TableRange,
  visit: (item: RecordOrPack) => boolean,
  scheduler: Scheduler,
  options?: { readonly verifiesDigest: boolean },
): Promise<boolean> {
  if (!(await mergeTables({ ...fullRange, to: catalogRange.from }, visit, scheduler))) return false;
  const versionFiles = { directory: fullRange.directory, files: await readCatalog(fullRange, scheduler) };
  if (!(await visitVersions(versionFiles, visit, scheduler, options))) return false;
  return mergeTables({ ...fullRange, from: catalogRange.to }, visit, scheduler);
}

export async function loadFiles(fullRange: TableRange, scheduler: Scheduler): Promise<StateMachine | undefined> {
  const loader = new StateLoader(randomInt(2 ** 32));
  const add = (record: RecordOrPack): boolean => loader.add(record) === undefined;
  if (!(await visitRecords(fullRange, add, scheduler, { verifiesDigest: true }))) return undefined;
  const machine = await scheduler.runSteps('background', loader.finishInSteps());
  return machine instanceof BackendCorruption ? undefined : machine;
}

async function readCatalog(fullRange: TableRange, scheduler: Scheduler): Promise<CatalogEntry[]> {
  const catalog = new CatalogReader();
  const files: CatalogEntry[] = [];
  const add: RecordVisitor = (record) => {
    const entry = catalog.add(record);
    if (entry !== undefined) files.push(entry);
    return true;
  };
  await mergeTables({ ...fullRange, ...catalogRange }, add, scheduler);
  return files;
}
