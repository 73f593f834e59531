import type { Connection } from '../../src/client/connection.ts';
import type { RestoreReport } from '../../src/contract/types/restore.ts';
import type { RumeurError } from '../../src/model/base/errors.ts';
import { BulkLoader } from '../bulk-load/bulk-loader.ts';
import type { CallPipeline } from '../bulk-load/call-pipeline.ts';
import { countOutcome } from '../restore/summary.ts';
import { createImportPipeline, ImportWriter } from './import-writer.ts';
import { MissingKeyWriter, type WholeKey } from './missing-key-writer.ts';
import type { ImportRecord } from './record-format.ts';

/** A valid record, and its target bucket. */
export interface Routed {
  readonly record: WholeKey;
  readonly bucket: string;
  readonly policy: string;
}

interface LoaderOptions {
  readonly client: Connection;
  readonly timeoutMs: number;
  readonly replaces: boolean;
  /** Receives each record that the peer rejects. */
  readonly onInvalid: (record: ImportRecord, error: RumeurError) => void;
}

/** Whether the record gives the whole value of its key. Members of a set and siblings only add to it. */
export const startsValue = ({ record, policy }: Routed): boolean => policy !== 'set' && !record.beside;

/** Writes the records of an import to their buckets. Await `add` for each record in order, and then `finish`. */
export class ImportLoaders {
  /** The outcomes of the buckets whose existing values are kept. */
  readonly reports = new Map<string, RestoreReport>();
  readonly #options: LoaderOptions;
  readonly #pipeline: CallPipeline;
  readonly #loaders = new Map<string, BulkLoader<WholeKey>>();
  /** The last key of a siblings bucket, which waits for its other values. */
  #pending: (Routed & { readonly isSuperseded: boolean }) | undefined;

  constructor(options: LoaderOptions) {
    this.#options = options;
    this.#pipeline = createImportPipeline(options.timeoutMs, !options.replaces);
  }

  get written(): number {
    let written = countOutcome(this.reports, 'created');
    for (const [bucket, loader] of this.#loaders) {
      if (!this.reports.has(bucket)) written += loader.written;
    }
    return written;
  }

  /** @param isSuperseded whether a later record gives the key another value */
  async add(routed: Routed, isSuperseded: boolean): Promise<void> {
    const { record, bucket, policy } = routed;
    if (this.#options.replaces || policy !== 'siblings') {
      if (!isSuperseded) await this.#getLoader(routed).add([record]);
      return;
    }
    const pending = this.#pending;
    if (record.beside && pending?.bucket === bucket && pending.record.key === record.key) {
      const siblings = [...(pending.record.siblings ?? []), record];
      this.#pending = { ...pending, record: { ...pending.record, siblings } };
      return;
    }
    await this.#addPending();
    this.#pending = { ...routed, isSuperseded };
  }

  /** Resolves when the peer has acknowledged all records. */
  async finish(): Promise<void> {
    await this.#addPending();
    for (const loader of this.#loaders.values()) await loader.flush();
    await this.#pipeline.drain();
  }

  async #addPending(): Promise<void> {
    const pending = this.#pending;
    if (pending && !pending.isSuperseded) await this.#getLoader(pending).add([pending.record]);
  }

  #getLoader({ bucket, policy }: Routed): BulkLoader<WholeKey> {
    const { client, replaces, onInvalid } = this.#options;
    return this.#loaders.getOrInsertComputed(bucket, () => {
      // Adding the members of a set replaces nothing.
      if (replaces || policy === 'set') {
        return new BulkLoader<WholeKey>(this.#pipeline, new ImportWriter(client, bucket, policy), onInvalid);
      }
      const report = this.reports.getOrInsertComputed(bucket, () => ({}));
      return new BulkLoader(this.#pipeline, new MissingKeyWriter(client, bucket, policy, report), onInvalid);
    });
  }
}
