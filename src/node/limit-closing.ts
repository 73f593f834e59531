import type { Config } from '../config/config.ts';
import { waitAtMost } from '../plumbing/async/abort.ts';
import { RumeurError } from '../model/base/errors.ts';

/** Only a wait for the disk can take this long, because every other step of closing has a shorter limit. */
const MAX_CLOSE_MS = 10_000;
/** The wait is counted in steps, so that a pause of this process counts as one step at most. */
const STEP_MS = 500;

/**
 * Settles as `closing` does, unless the disk hangs. In that case, `closing` continues when the disk responds.
 * @param disconnect frees the resources that do not depend on the disk, before the error is thrown
 * @throws RumeurError `DISK_FAILED`
 */
export async function limitClosing(
  closing: Promise<void>,
  { temporary, handoverTimeoutMs, dataDir }: Config,
  disconnect: () => Promise<void>,
): Promise<void> {
  const limitMs = MAX_CLOSE_MS + (temporary ? handoverTimeoutMs : 0);
  const closed = closing.then(() => true);
  for (let waitedMs = 0; waitedMs < limitMs; waitedMs += STEP_MS) {
    if (await waitAtMost(closed, STEP_MS)) return;
  }
  await disconnect();
  throw new RumeurError(
    'DISK_FAILED',
    `the disk of ${dataDir} has not responded for ${limitMs} ms of closing`,
    {
      hint: "check the disk. The directory stays locked until it responds, and Node.js cannot exit before that: call process.kill(process.pid, 'SIGKILL')",
    },
  );
}
