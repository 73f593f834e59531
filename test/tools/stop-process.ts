import type { ChildProcess } from 'node:child_process';
import { once } from 'node:events';

/** Sends the signal if the process is running, and waits until it has exited. */
export async function stopProcess(child: ChildProcess | undefined, signal: NodeJS.Signals): Promise<void> {
  if (!child) return;
  const wasRunning = child.kill(signal);
  if (wasRunning) await once(child, 'exit');
}
