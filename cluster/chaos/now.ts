/** The clock of all chaos runs. */
export const nowMs = (): number => performance.now();
