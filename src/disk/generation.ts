/** The open log and image of one generation, and what is known about their condition. */
import type { DiskImage } from './disk-image.ts';
import type { ClosableWal } from './log-disk.ts';
import type { LogSuffix } from './log-suffix.ts';

export interface Generation {
  readonly wal: ClosableWal;
  readonly suffix: LogSuffix;
  readonly image: DiskImage;
  imageFormat: number;
  /** The first damage found in its files. Only a new generation ends it. */
  damage?: string;
  /** The damaged image accepts no more writes, so the log is the only record of later changes. */
  isImageAbandoned?: boolean;
  /** Repeats a write of the log that failed while there was damage. It is acknowledged only once the next generation has it (S4). */
  repeatLogWrite?: () => void;
}
