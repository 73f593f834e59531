/*
 * Completes a backup with the buckets that this peer does not serve. A holder takes a backup of only those
 * buckets, which is called a part. This peer validates each part like any backup, and appends its entries.
 */
import { Buffer } from 'node:buffer';
import { setTimeout as sleep } from 'node:timers/promises';
import { type OpenBackup, readBackup } from '../../backup/format/read-backup.ts';
import { RumeurError } from '../../model/base/errors.ts';
import type { BucketName } from '../../model/base/ids.ts';
import type { Caller, Channel } from '../define-operation.ts';
import type { BackupParts } from './backup-dependencies.ts';
import type { ReplyOf } from '../../contract/operations/operation-map.ts';
import type { Engine } from '../../runtime/engine.ts';
import type { BackupStreams } from './backup-streams.ts';

/** How long the buckets for one holder are collected, so that one part contains them all. */
const COLLECT_MS = 100;
/** How long a holder may send only empty pages. It does so while it catches up, which has shorter limits. */
const MAX_SILENCE_MS = 120_000;

interface PartRequest {
  readonly buckets: BucketName[];
  readonly part: Promise<OpenBackup | undefined>;
}

export class PartFetcher implements BackupParts {
  readonly opened: OpenBackup[] = [];
  readonly #closed = new AbortController();
  readonly #engine: Engine;
  readonly #backupStreams: BackupStreams;
  readonly #caller: Caller;
  /** The requests that are still collecting buckets. */
  readonly #requests = new Map<Channel | 'local', PartRequest>();

  constructor(caller: Caller<'backupStreams' | 'engine'>) {
    this.#engine = caller.services.engine;
    this.#backupStreams = caller.services.backupStreams;
    const { signal } = this.#closed;
    this.#caller = { ...caller, disconnectSignal: () => signal };
  }

  async open(buckets: readonly BucketName[]): Promise<void> {
    const submit = async (name: BucketName): Promise<unknown> =>
      this.#caller.router.submit(this.#caller, name, {
        isWrite: false,
        isUnordered: true,
        // The local copy has begun to serve in the meantime.
        runLocal: () => this.#request('local', name),
        runRemote: (channel) => this.#request(channel, name),
      });
    await Promise.allSettled(buckets.map(submit));
  }

  async #request(holder: Channel | 'local', name: BucketName): Promise<{ value: null }> {
    // `#openPart` first waits, so that the buckets of concurrent calls share one request to the holder.
    const { buckets, part } = this.#requests.getOrInsertComputed(holder, () => ({
      buckets: [],
      part: this.#openPart(holder).catch(() => undefined),
    }));
    buckets.push(name);
    const opened = await part;
    const supplied = opened?.header.buckets ?? [];
    if (supplied.some((bucket) => bucket.name === name)) return { value: null };
    // This error makes the router try another holder.
    throw new RumeurError('BUCKET_UNAVAILABLE', 'the holder has not supplied the bucket');
  }

  async #openPart(holder: Channel | 'local'): Promise<OpenBackup | undefined> {
    await sleep(COLLECT_MS);
    const { buckets } = this.#requests.get(holder) as PartRequest;
    this.#requests.delete(holder);
    const bytes = holder === 'local' ? this.#createLocally(buckets) : this.#download(holder, buckets);
    const part = await readBackup(bytes);
    const { catalog } = this.#engine.placement;
    // A holder must not supply a bucket for which it was not asked.
    const isValid = part.header.buckets.every(
      ({ name, policy }) => buckets.includes(name) && catalog.findOwner(name)?.policy === policy,
    );
    if (!isValid) return undefined;
    // Read an empty part to its end, which frees its download at the holder.
    if (part.header.buckets.length === 0) await part.chunks[Symbol.asyncIterator]().next();
    else this.opened.push(part);
    return part;
  }

  #createLocally(buckets: readonly BucketName[]): AsyncIterable<Uint8Array> {
    const bytes = this.#backupStreams.create({ buckets }, this.#caller.replyWithinMs);
    this.#closed.signal.addEventListener('abort', () => void bytes.return());
    return bytes;
  }

  async *#download(channel: Channel, buckets: readonly BucketName[]): AsyncIterable<Uint8Array> {
    const options: object = { buckets };
    const started = await channel.call<ReplyOf<'startBackup'>>(this.#caller, 'startBackup', [], options);
    const { id } = started.value;
    let done = false;
    let silenceMs = 0;
    while (!done) {
      const askedAt = performance.now();
      const { value: page } = await channel.call<ReplyOf<'readBackup'>>(this.#caller, 'readBackup', [id], {});
      if (page.data === '') silenceMs += performance.now() - askedAt;
      else silenceMs = 0;
      if (silenceMs > MAX_SILENCE_MS) {
        throw new RumeurError('TIMEOUT', 'a holder has stopped sending its buckets');
      }
      yield Buffer.from(page.data, 'base64');
      done = page.done;
    }
  }

  close(): void {
    this.#closed.abort();
  }
}
