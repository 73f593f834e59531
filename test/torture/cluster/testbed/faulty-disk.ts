/** Makes the writes and flushes of the log slow, hang or fail. A peer process preloads this module. */
import fs from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';

/** Names a file that exists during a fault, and contains the `DiskFault`. */
export const DISK_FAULT_VARIABLE = 'CLUSTER_TEST_DISK_FAULT';
const SLOW_DISK_MS = 200;
const POLL_MS = 50;

export type DiskFault = 'slow' | 'hung' | 'full';

function readFault(file: string): string | undefined {
  if (!fs.existsSync(file)) return undefined;
  try {
    return fs.readFileSync(file, 'utf8');
  } catch {
    // The fault has just ended.
    return undefined;
  }
}

function intercept(name: 'writev' | 'fdatasync', file: string): void {
  const original = fs[name] as (...args: unknown[]) => void;
  const faulty = (...args: unknown[]): void => {
    const fault = readFault(file);
    const done = args.at(-1) as (error: Error) => void;
    // A failed flush would count as corruption. A local file system refuses the write instead.
    const isRefused = fault === 'full' && name === 'writev';
    if (fault === 'slow') setTimeout(original, SLOW_DISK_MS, ...args);
    else if (fault === 'hung') setTimeout(faulty, POLL_MS, ...args);
    else if (isRefused) setImmediate(done, Object.assign(new Error('ENOSPC'), { code: 'ENOSPC' }));
    else original(...args);
  };
  Object.assign(fs, { [name]: faulty });
}

const faultFile = process.env[DISK_FAULT_VARIABLE];
if (faultFile) {
  intercept('writev', faultFile);
  intercept('fdatasync', faultFile);
  syncBuiltinESMExports();
}
