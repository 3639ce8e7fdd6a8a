/** Lets the modules that keep state have the page rendered again, without importing the views. */

let draw = (): void => {};
let isScheduled = false;

/** Call once. It draws the page at once. */
export function onChange(listener: () => void): void {
  draw = listener;
  addEventListener('hashchange', redraw);
  draw();
}

/** Several calls in one task render the page once. */
export function redraw(): void {
  if (isScheduled) return;
  isScheduled = true;
  queueMicrotask(() => {
    isScheduled = false;
    draw();
  });
}
