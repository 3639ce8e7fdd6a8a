/** Shows the progress of a restore on one line of stderr, if that is a terminal. */

const intervalMs = 200;

export class Progress {
  #lastMs = 0;

  /** Shows a text in place of the last one; an empty one clears the line. */
  show(text: string): void {
    if (process.stderr.isTTY) process.stderr.write(`\r\x1b[K${text}`);
  }

  /** Returns a callback that shows `label` with the completed percentage of `total`. */
  track(label: string, total: number): (done: number) => void {
    return (done) => {
      if (performance.now() - this.#lastMs < intervalMs) return;
      this.#lastMs = performance.now();
      this.show(`${label}: ${Math.floor((done / total) * 100)} %`);
    };
  }
}
