/** Runs steps once the sockets were read again. Those of one turn run together, so that what they write leaves together. */

let gathered: (() => void)[] = [];

export function afterNextPoll(step: () => void): void {
  if (gathered.push(step) > 1) return;
  setImmediate(() => {
    const steps = gathered;
    gathered = [];
    setImmediate(() => {
      for (const each of steps) each();
    });
  });
}
