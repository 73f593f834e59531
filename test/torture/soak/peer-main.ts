/**
 * One process of the soak test. A temporary peer writes as an application does. A permanent peer answers each
 * IPC message with its resource usage.
 */
import { createHook } from 'node:async_hooks';
import { randomUUID } from 'node:crypto';
import { readdirSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { getHeapCodeStatistics, writeHeapSnapshot } from 'node:v8';
import { type ConfigInput, Peer } from '../../../src/index.ts';
import { AUDIT_LIMITS } from '../../../src/services/auth/audit-file.ts';
import { DEFAULT_LOG_LIMITS } from '../../../src/storage/log/log.ts';
import type { ResourceUsage } from './samples.ts';

const MIB = 2 ** 20;
/** At this rate, the removal history and the history of `explain` fill within ten minutes. */
const WRITE_INTERVAL_MS = 750;
const EXPIRING_KEYS_PER_WRITE = 15;

const config = JSON.parse(process.argv[2] as string) as ConfigInput & { dataDir: string };
const timers = new Set<{ _destroyed?: boolean }>();
const stopping = new AbortController();
let writes = 0;

/** `process.getActiveResourcesInfo` would miss the timers that are unreferenced. */
function trackTimers(): void {
  const init = (_id: number, type: string, _trigger: number, resource: object): void => {
    if (type === 'Timeout') timers.add(resource);
  };
  createHook({ init }).enable();
}

function measureDirectory(directory: string): number {
  let bytes = 0;
  for (const name of readdirSync(directory, { recursive: true, encoding: 'utf8' })) {
    // Compaction may have deleted the file since.
    bytes += statSync(join(directory, name), { throwIfNoEntry: false })?.size ?? 0;
  }
  return bytes;
}

function measureUsage(): ResourceUsage {
  for (const timer of timers) {
    if (timer._destroyed) timers.delete(timer);
  }
  // The second collection waits until the first has freed its array buffers.
  globalThis.gc?.();
  globalThis.gc?.();
  const { heapUsed, arrayBuffers } = process.memoryUsage();
  const code = getHeapCodeStatistics();
  const codeBytes = code.code_and_metadata_size + code.bytecode_and_metadata_size;
  return {
    heapMiB: (heapUsed + arrayBuffers - codeBytes) / MIB,
    codeMiB: codeBytes / MIB,
    diskMiB: measureDirectory(config.dataDir) / MIB,
    descriptors: readdirSync('/dev/fd').length,
    timers: timers.size,
  };
}

async function write(peer: Peer): Promise<void> {
  writes++;
  const keys = Array.from({ length: EXPIRING_KEYS_PER_WRITE }, () => randomUUID());
  await Promise.all([
    ...keys.map((key) => peer.set(key, peer.name, { bucket: 'sessions', ttlMs: 5_000 })),
    peer.incr(`page${writes % 10}`, 1, { bucket: 'visits' }),
    peer.set(`setting${writes % 50}`, peer.name),
  ]);
}

// With the default sizes, a run would see only a few cycles of compaction, and no rotation.
Object.assign(DEFAULT_LOG_LIMITS, { segmentBytes: MIB / 8, slackBytes: MIB / 4 });
AUDIT_LIMITS.fileBytes = 8192;
if (!config.temporary) trackTimers();
process.on('SIGTERM', () => stopping.abort());
process.on('disconnect', () => process.exit(1));
process.on('message', ({ snapshotFile }: { snapshotFile?: string }) => {
  const usage = measureUsage();
  if (snapshotFile) writeHeapSnapshot(snapshotFile);
  process.send?.(usage);
});

const peer = await Peer.open(config);
await peer.whenReady({ timeoutMs: 120_000 });
await peer.publish('deploys', peer.name);
console.log(`ready ${peer.name} http://127.0.0.1:${peer.port} ${peer.id}`);
while (!stopping.signal.aborted) {
  const pause = sleep(WRITE_INTERVAL_MS);
  if (config.temporary) await write(peer);
  await pause;
}
await peer.close();
process.exit(0);
