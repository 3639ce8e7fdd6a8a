/** Shows the progress of a restore on one line, if the output is a terminal. */

const intervalMs = 200;

export class Progress {
  readonly #terminal: NodeJS.WriteStream;
  #lastMs = 0;

  constructor(terminal: NodeJS.WriteStream) {
    this.#terminal = terminal;
  }

  /** Shows a text in place of the last one; an empty one clears the line. */
  show(text: string): void {
    if (this.#terminal.isTTY) this.#terminal.write(`\r\x1b[K${text}`);
  }

  /** Returns a callback that shows `label` with the completed percentage of `total`. */
  track(label: string, total: number): (done: number) => void {
    return (done) => {
      if (!this.#terminal.isTTY || performance.now() - this.#lastMs < intervalMs) return;
      this.#lastMs = performance.now();
      this.show(`${label}: ${Math.floor((done / total) * 100)} %`);
    };
  }
}
