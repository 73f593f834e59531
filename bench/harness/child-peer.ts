import { fileURLToPath } from 'node:url';
import { DriverProcess } from './driver-process.ts';
import type { ChangeArrival, PeerDriver } from './peer-driver.ts';

const CHILD = fileURLToPath(new URL('child-main.ts', import.meta.url));
const ARRIVAL_TIMEOUT_MS = 20_000;

/** The runner's handle for a peer that runs in a child process. */
export class ChildPeer extends DriverProcess<PeerDriver> {
  constructor(profileDir?: string) {
    super(CHILD, profileDir);
  }

  /**
   * Resolves to the replication delay of the next write to a watched key. Call this method before making
   * the write.
   */
  nextArrival(): Promise<ChangeArrival> {
    return new Promise((resolve, reject) => {
      const fail = (): void => reject(new Error(`no change arrived within ${ARRIVAL_TIMEOUT_MS} ms`));
      const timer = setTimeout(fail, ARRIVAL_TIMEOUT_MS).unref();
      this.onNotice = (arrival) => {
        clearTimeout(timer);
        resolve(arrival as ChangeArrival);
      };
    });
  }
}
