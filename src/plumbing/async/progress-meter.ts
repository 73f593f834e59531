/** A slow transfer is reported at most this often, and a few stray bytes are not reported at all. */
const REPORT_INTERVAL_MS = 250;
const MIN_REPORT_BYTES = 1_024;

/**
 * Returns a listener for the `data` events of a client's socket, at either end. Engine.IO's heartbeats wait
 * behind the data of their sender, so the receiver of that data must keep the connection alive.
 * @param onProgress called a few times per second while bytes keep arriving
 */
export function createProgressMeter(onProgress: () => void): (chunk: { readonly length: number }) => void {
  let bytes = 0;
  let reportedAt = performance.now();
  return ({ length }) => {
    bytes += length;
    if (bytes < MIN_REPORT_BYTES) return;
    const now = performance.now();
    if (now - reportedAt < REPORT_INTERVAL_MS) return;
    bytes = 0;
    reportedAt = now;
    onProgress();
  };
}

/**
 * The payload of a ping that reports progress to a library client. Another ping may have a number: the
 * milliseconds that the next message can take.
 */
export const PROGRESS_PAYLOAD = 'progress';
