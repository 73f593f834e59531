import { setFlagsFromString } from 'node:v8';
import { MIB, processHeap } from '../src/runtime/js-heap.ts';

/** V8 leaves a larger heap enough room by itself. */
const SMALL_HEAP_BYTES = 64 * MIB;
/** An empty peer has a heap of about 25 MiB, and V8 frees short-lived buffers once they reach 32 MiB. */
const SMALL_HEAP_GROWTH_PERCENT = 200;
const V8_DECIDES = 0;

/**
 * Lets a small heap grow further between two full garbage collections. V8 counts buffers towards the limit of
 * the heap, so a peer with few keys and large values would otherwise collect all of it several times a second.
 *
 * The setting affects the whole process. An embedded peer therefore leaves it to its application.
 */
export function leaveRoomForBuffers(): void {
  const isNode = !('bun' in process.versions) && !('deno' in process.versions);
  const flags = [process.env['NODE_OPTIONS'], ...process.execArgv].join(' ');
  if (!isNode || /heap[-_]growing[-_]percent/.test(flags)) return;
  let current = V8_DECIDES;
  processHeap.onCollected(() => {
    const isSmall = processHeap.readUsedBytes() < SMALL_HEAP_BYTES;
    const percent = isSmall ? SMALL_HEAP_GROWTH_PERCENT : V8_DECIDES;
    if (percent !== current) setFlagsFromString(`--heap-growing-percent=${percent}`);
    current = percent;
  });
}
