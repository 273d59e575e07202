// Polls without burdening the nodes.

/**
 * Calls `work` until `signal` aborts. The pause is at least three times as long as the work, up to ten seconds, and a
 * hidden tab does no work.
 * @param {AbortSignal} signal
 * @param {() => number} pauseMilliseconds
 * @param {() => Promise<void>} work
 */
export async function repeat(signal, pauseMilliseconds, work) {
  while (!signal.aborted) {
    const start = performance.now();
    if (!document.hidden) await work();
    await sleep(Math.max(pauseMilliseconds(), Math.min(10_000, 3 * (performance.now() - start))));
  }
}

/** @param {number} milliseconds */
export const sleep = (milliseconds) => new Promise((resolve) => setTimeout(resolve, milliseconds));
