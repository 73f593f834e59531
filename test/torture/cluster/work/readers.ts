/** Watches, feeds and durable consumers. Each keeps a copy of a bucket, which must end equal to the database. */
import { setTimeout as sleep } from 'node:timers/promises';
import { type Database, type FeedItem, RumeurError } from '../../../../src/index.ts';
import { Choices } from '../choices.ts';
import { formatValue } from '../format-value.ts';
import { findDifferences } from '../model.ts';
import { describeError } from '../recorder.ts';
import type { Deployment, LiveBucket } from '../testbed/deployment.ts';
import type { ClusterContents, ClusterWorkload } from './workload.ts';

const REOPEN_DELAY_MS = 200;
/** Most readers follow the whole bucket. No workload writes the last prefix. */
const PREFIXES = ['', '', '', 'ttls/', 'quiet/'];

type ReaderKind = 'watch' | 'feed' | 'consumer';

/** Returns the sorted members after a change, or `undefined` for an empty set. */
function changeMembers(stored: string | undefined, member: string, isAdded: boolean): string[] | undefined {
  const members = new Set(JSON.parse(stored ?? '[]') as string[]);
  if (isAdded) members.add(member);
  else members.delete(member);
  return members.size === 0 ? undefined : [...members].sort();
}

export function applyChange(copy: Map<string, string>, item: FeedItem): void {
  if (item.key === undefined) return;
  const value =
    item.member === undefined ? item.value : changeMembers(copy.get(item.key), item.member, item.added);
  if (value === undefined) copy.delete(item.key);
  else copy.set(item.key, formatValue(value));
}

class BucketReader {
  readonly #deployment: Deployment;
  readonly #bucket: LiveBucket;
  readonly #kind: ReaderKind;
  readonly #prefix: string;
  readonly #stopper = new AbortController();
  readonly #finished: Promise<void>;
  #copy = new Map<string, string>();
  #cursor = 'start';
  #name = '';
  /** A watch reports only changes. Its copy is complete from the first checkpoint after it has reported one. */
  #isComplete = false;
  #hasItems = false;

  constructor(deployment: Deployment, bucket: LiveBucket, kind: ReaderKind, choose: Choices) {
    this.#deployment = deployment;
    this.#bucket = bucket;
    this.#kind = kind;
    this.#prefix = choose.one(PREFIXES);
    this.#finished = this.#follow(choose);
  }

  async #follow(choose: Choices): Promise<void> {
    while (!this.#stopper.signal.aborted) {
      const client = choose.one(this.#deployment.clients.library);
      this.#name = `${this.#kind} ${client.name} ${this.#bucket.name}`;
      let isOpen = false;
      try {
        for await (const item of await this.#open(client.db)) {
          isOpen = true;
          this.#apply(item);
        }
        this.#onEnd('no error');
      } catch (error) {
        const isOutage = error instanceof RumeurError && error.code === 'PEER_UNREACHABLE';
        if (isOutage && isOpen && client.kind !== 'embedded') {
          this.#deployment.recorder.fail(`stream ended in an outage: ${this.#name}`);
        }
        this.#onEnd(error);
      }
      await sleep(REOPEN_DELAY_MS);
    }
  }

  async #open(db: Database): Promise<AsyncIterable<FeedItem>> {
    const options = { bucket: this.#bucket.name, prefix: this.#prefix, signal: this.#stopper.signal };
    this.#deployment.recorder.log(`${this.#name} opens at ${this.#cursor}`);
    if (this.#cursor === 'start') this.#copy.clear();
    if (this.#kind === 'watch') return db.watch(options);
    this.#isComplete = true;
    if (this.#kind === 'feed') return db.changes({ ...options, since: this.#cursor });
    const { cursor } = await db.retainChanges('reader', { ...options, since: this.#cursor });
    return db.changes({ ...options, since: cursor });
  }

  #apply(item: FeedItem): void {
    this.#hasItems = true;
    if (this.#kind !== 'watch') this.#cursor = item.cursor ?? this.#cursor;
    if (item.key === undefined) return;
    applyChange(this.#copy, item);
    this.#deployment.recorder.log(`${this.#name} ${item.key} is ${String(this.#copy.get(item.key))}`);
    this.#deployment.recorder.use([this.#kind]);
  }

  #onEnd(error: unknown): void {
    const { recorder } = this.#deployment;
    if (this.#stopper.signal.aborted || this.#bucket.isDeleted) return;
    const text = `${this.#name} ended with ${describeError(error)}`;
    const isExpired = error instanceof RumeurError && error.code === 'CURSOR_EXPIRED';
    const isLeaderConsumer = this.#kind === 'consumer' && this.#bucket.policy === 'leader';
    const isRollback = isExpired && error.details?.['reason'] === 'rollback';
    const isCollected = isExpired && error.details?.['reason'] === 'collected';
    if (isRollback && isLeaderConsumer && recorder.hasMovedDirectory) {
      // Every quorum recovery expires the cursor of a durable consumer.
      recorder.log(text);
      this.#cursor = 'start';
    } else if (isCollected && this.#kind !== 'consumer' && recorder.hasCompacted) {
      recorder.log(text);
      this.#cursor = 'start';
    } else if (isExpired && error.details?.['reason'] !== 'behind') {
      // No seed deletes as many keys as a peer remembers, so a cursor may only be ahead of a lagging peer.
      recorder.fail(`expired cursor: ${text}`);
      this.#cursor = 'start';
    } else if (recorder.isHealthy) {
      recorder.failWithError(`stream ended in a healthy cluster: ${text}`);
    } else {
      recorder.log(text);
    }
    if (this.#kind !== 'watch') return;
    this.#isComplete = false;
    this.#hasItems = false;
    this.#copy.clear();
  }

  #selectEntries(contents: ClusterContents): [string, string][] {
    const entries = [...(contents.get(this.#bucket.name) ?? [])];
    return entries.filter(([key]) => key.startsWith(this.#prefix));
  }

  findViolations(contents: ClusterContents): string[] {
    const entries = this.#selectEntries(contents);
    const expected = new Map(entries.filter(([key]) => this.#isComplete || this.#copy.has(key)));
    return findDifferences(this.#copy, expected).map((text) => `wrong copy: ${this.#name} ${text}`);
  }

  settle(contents: ClusterContents): void {
    if (this.#isComplete || !this.#hasItems) return;
    this.#copy = new Map(this.#selectEntries(contents));
    this.#isComplete = true;
  }

  stop(): Promise<void> {
    this.#stopper.abort();
    return this.#finished;
  }
}

/** Keeps one reader on each bucket. */
export function createReaderWorkloads(deployment: Deployment, kind: ReaderKind): ClusterWorkload[] {
  const readers = new Map<LiveBucket, BucketReader>();
  const listLive = (): BucketReader[] => deployment.buckets.flatMap((bucket) => readers.get(bucket) ?? []);
  const workload: ClusterWorkload = {
    async work(choose) {
      for (const [bucket, reader] of readers) {
        if (!deployment.buckets.includes(bucket)) await reader.stop();
      }
      for (const bucket of deployment.buckets) {
        if (readers.has(bucket)) continue;
        readers.set(bucket, new BucketReader(deployment, bucket, kind, new Choices(choose.nextSeed())));
      }
    },
    findViolations: (contents) => listLive().flatMap((reader) => reader.findViolations(contents)),
    settle(contents) {
      for (const reader of listLive()) reader.settle(contents);
    },
    async stop() {
      await Promise.all([...readers.values()].map((reader) => reader.stop()));
      readers.clear();
    },
  };
  return [workload];
}
