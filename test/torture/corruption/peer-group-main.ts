/* Runs one peer, or a cluster of three, in a child process, because a corrupt store may crash the process. */
import { setTimeout as sleep } from 'node:timers/promises';
import { Peer, RumeurError, type Status } from '../../../src/index.ts';
import { useSmallSegments } from '../tools/small-segments.ts';
import {
  type ReadResult,
  type BucketKey,
  type TemplateKey,
  type OpenResults,
  TEMPLATE_BUCKETS,
  type PeerGroupCommand,
  type PeerData,
} from './peer-group-protocol.ts';

/** Number of `lww` keys in a template. */
const KEYS = 160;
/** Number of keys written concurrently. */
const STEP = 20;
const DELETED = 20;
const COUNTERS = 12;
const SETS = 6;

useSmallSegments();
let peers: (Peer | undefined)[] = [];

const getErrorCode = (error: unknown): string =>
  error instanceof RumeurError ? error.code : `INTERNAL ${String(error)}`;

async function open({ directories, cluster }: PeerGroupCommand & { do: 'open' }): Promise<OpenResults> {
  peers = [];
  const codes: string[] = [];
  for (const [index, dataDir] of directories.entries()) {
    try {
      peers.push(
        await Peer.open({
          name: `p${index}`,
          port: 0,
          peers: peers.flatMap((peer) => (peer ? [peer.port] : [])),
          dataDir,
          cluster,
          buckets: TEMPLATE_BUCKETS,
          gossip: { antiEntropyMs: [20, 200], durableWatermarkIntervalMs: 100, dialBackoffMs: [20, 200] },
          log: { level: 'warn', format: 'json' },
        }),
      );
      codes.push('');
    } catch (error) {
      peers.push(undefined);
      codes.push(getErrorCode(error));
    }
  }
  return codes;
}

const running = (): Peer[] => peers.flatMap((peer) => (peer ? [peer] : []));

/** Writes every key twice, in batches, so that the log has superseded values and several segments. */
async function fill(): Promise<TemplateKey[]> {
  const at = (n: number): Peer => running()[n % running().length] as Peer;
  const numbers = Array.from({ length: KEYS }, (_, n) => n);
  const few = numbers.slice(0, SETS);
  const counters = numbers.slice(0, COUNTERS);
  const buildValue = (n: number, round: number): string =>
    `value ${n} of ${round} ${'y'.repeat(n % 11 === 0 ? 7000 : 20 + n)}`;
  for (const round of [1, 2]) {
    for (let from = 0; from < KEYS; from += STEP) {
      await Promise.all(
        numbers.slice(from, from + STEP).map((n) => at(n).set(`k${n}`, buildValue(n, round))),
      );
    }
  }
  await Promise.all(
    running().flatMap((peer, index) => [
      ...counters.map((n) => peer.incr(`c${n}`, n + 1, { bucket: 'sums' })),
      ...few.map((n) => peer.sadd(`s${n}`, [`of ${index}`, 'of all'], { bucket: 'tags' })),
      ...few.map((n) => peer.set(`b${n}`, `basket ${n}`, { bucket: 'carts' })),
    ]),
  );
  await Promise.all(numbers.slice(0, DELETED).map((n) => at(n).delete(`k${n}`)));
  const others: BucketKey[] = [
    ...counters.map((n) => ['sums', `c${n}`] as const),
    ...few.flatMap((n) => [['tags', `s${n}`] as const, ['carts', `b${n}`] as const]),
  ];
  return [
    ...numbers.map((n) => ({
      key: ['default', `k${n}`] as const,
      texts: [1, 2].map((round) => JSON.stringify(buildValue(n, round))),
    })),
    ...others.map((key) => ({ key, texts: [] })),
  ];
}

const POLL_MS = 10;

async function settle(ms: number): Promise<boolean> {
  const until = performance.now() + ms;
  while (performance.now() < until) {
    const statuses = await Promise.all(running().map((peer) => peer.status()));
    if (statuses.every(({ readOnly }) => !readOnly) && areConverged(statuses)) return true;
    await sleep(POLL_MS);
  }
  return false;
}

function areConverged(statuses: readonly Status[]): boolean {
  const states = statuses.map(({ buckets }) =>
    Object.values(buckets)
      .map(({ hash, keys }) => `${hash} ${keys}`)
      .join(),
  );
  return new Set(states).size <= 1;
}

async function read(peer: Peer, keys: readonly BucketKey[]): Promise<PeerData> {
  const values: ReadResult[] = [];
  for (const [bucket, key] of keys) {
    try {
      const value = await peer.get(key, { bucket });
      values.push({ text: value === undefined ? null : JSON.stringify(value) });
    } catch (error) {
      values.push({ code: getErrorCode(error) });
    }
  }
  const known = new Set(keys.map(([bucket, key]) => `${bucket} ${key}`));
  const others: string[] = [];
  for (const bucket of Object.keys(TEMPLATE_BUCKETS)) {
    try {
      for await (const key of peer.keys({ bucket })) {
        if (!known.has(`${bucket} ${key}`)) others.push(`${bucket} ${key}`);
      }
    } catch (error) {
      // Ignore a `RumeurError`, because a listing is allowed to fail. The expected keys have already been
      // read one by one.
      if (!(error instanceof RumeurError)) throw error;
    }
  }
  return { values, others, hasSalvaged: (await peer.status()).disk?.salvaged !== undefined };
}

async function close(): Promise<string[]> {
  const results = await Promise.allSettled(running().map((peer) => peer.close()));
  peers = [];
  return results.flatMap((result) => (result.status === 'rejected' ? [getErrorCode(result.reason)] : []));
}

function runCommand(command: PeerGroupCommand): Promise<unknown> {
  switch (command.do) {
    case 'open':
      return open(command);
    case 'fill':
      return fill();
    case 'settle':
      return settle(command.ms);
    case 'read':
      return Promise.all(running().map((peer) => read(peer, command.keys)));
    case 'close':
      return close();
  }
}

process.on('message', (command: PeerGroupCommand) => {
  runCommand(command).then(
    (answer) => process.send?.({ answer }),
    (error: unknown) => process.send?.({ error: String(error) }),
  );
});
// Exit explicitly when the parent disconnects, because open peers would keep the process alive.
process.on('disconnect', () => process.exit(0));
