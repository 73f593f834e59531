import { eventually } from '../../tools/eventually.js';

export const READY_TIMEOUT_MS = 60_000;

/** Polls `/readyz` of a peer. */
export async function waitUntilReady(port: number): Promise<void> {
  const isReady = async (): Promise<boolean> => {
    const response = await fetch(`http://127.0.0.1:${port}/readyz`, { method: 'HEAD' });
    return response.ok;
  };
  await eventually(`the peer on port ${port} is ready`, isReady, {
    withinMs: READY_TIMEOUT_MS,
    everyMs: 100,
  });
}
