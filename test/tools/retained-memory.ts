import { once } from 'node:events';
import { WebSocket } from 'ws';
import type { TestPeer } from './test-peer.ts';

/** The environment variables that a process needs for `measureRetainedMemory`. */
export const WITH_INSPECTOR: NodeJS.ProcessEnv = { NODE_OPTIONS: '--inspect=127.0.0.1:0' };

const USED = '(({ heapUsed, external }) => heapUsed + external)(process.memoryUsage())';

/**
 * Returns the bytes of heap and buffers that a process uses right after a full garbage collection. The memory
 * usage reported by the OS is unsuitable, because it includes garbage, whose amount depends on the Node.js
 * version.
 */
export async function measureRetainedMemory(peer: TestPeer): Promise<number> {
  const announcements = [...peer.log.matchAll(/Debugger listening on (ws:\S+)/g)];
  const url = announcements.at(-1)?.[1];
  if (url === undefined) throw new Error(`${peer.name} has no inspector: start it with WITH_INSPECTOR`);
  const inspector = new WebSocket(url);
  try {
    await once(inspector, 'open');
    // Memory held by finalizers is freed only by a second collection.
    for (let i = 0; i < 2; i++) await callInspector(inspector, 'HeapProfiler.collectGarbage');
    const { result } = await callInspector(inspector, 'Runtime.evaluate', { expression: USED });
    if (typeof result?.value !== 'number') throw new Error(`${peer.name} did not report its memory usage`);
    return result.value;
  } finally {
    inspector.terminate();
  }
}

interface InspectorResult {
  readonly result?: { readonly value?: unknown };
}

async function callInspector(
  inspector: WebSocket,
  method: string,
  params: object = {},
): Promise<InspectorResult> {
  const response = once(inspector, 'message');
  inspector.send(JSON.stringify({ id: 1, method, params }));
  const [data] = (await response) as [Buffer];
  const { result } = JSON.parse(data.toString()) as { result?: InspectorResult };
  if (!result) throw new Error(`the inspector refused ${method}`);
  return result;
}
