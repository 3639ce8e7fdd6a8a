/** Encodes and decodes a health report. `codec.ts` handles the fields that precede it: type, sender, receiver and term. */
import type { HealthReport } from '../node/peer-message.ts';
import type { ByteReader } from './byte-reader.ts';
import type { ByteWriter } from './byte-writer.ts';

export function writeHealth(writer: ByteWriter, report: HealthReport): void {
  writer.u64(report.leader);
  writer.varint(report.sentMs);
  writer.varint(report.echoMs);
  writer.varint(report.echoDelayMs);
  writer.varint(report.diskMs);
  writer.varint(report.diskPendingMs);
  writer.varint(report.linkMs);
  writer.bool(report.isCoolingDown);
  writer.bool(report.wantsResponse);
}

export function readHealth(reader: ByteReader, envelope: Pick<HealthReport, 'from' | 'to' | 'term'>): HealthReport {
  return {
    type: 'health',
    ...envelope,
    leader: reader.u64(),
    sentMs: reader.varint(),
    echoMs: reader.varint(),
    echoDelayMs: reader.varint(),
    diskMs: reader.varint(),
    diskPendingMs: reader.varint(),
    linkMs: reader.varint(),
    isCoolingDown: reader.bool(),
    wantsResponse: reader.bool(),
  };
}
