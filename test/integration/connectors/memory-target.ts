import type { RecordKey, Sink, SinkRecord } from '../../../src/connectors/index.ts';
import { RumeurError } from '../../../src/index.ts';

/** A target in memory that commits records, checkpoint and fence together, as PostgreSQL does. */
export class MemoryTarget {
  /** The values, by `bucket/key`. */
  readonly rows = new Map<string, unknown>();
  readonly written: SinkRecord[] = [];
  fence = { scope: '', token: 0 };
  checkpoint: string | undefined;
  /** Runs before each write, and may throw or wait. */
  beforeWrite: (records: readonly SinkRecord[]) => unknown = () => undefined;
  rejects: (record: SinkRecord) => boolean = () => false;

  get content(): Record<string, unknown> {
    return Object.fromEntries(this.rows);
  }

  createSink(): Sink {
    const toId = ({ bucket, key }: RecordKey): string => `${bucket}/${key}`;
    const parseId = (id: string): RecordKey => {
      const slash = id.indexOf('/');
      return { bucket: id.slice(0, slash), key: id.slice(slash + 1) };
    };
    const listKeys = (): Promise<RecordKey[]> => Promise.resolve(Array.from(this.rows.keys(), parseId));
    return {
      storesCheckpoint: true,
      open: ({ fence, isTakeover }) => {
        if (fence && this.#refuses(fence, isTakeover)) {
          throw new RumeurError('CONNECTOR_FENCED', 'another runner uses the target');
        }
        this.fence = fence ?? this.fence;
        return Promise.resolve(this.checkpoint);
      },
      write: async ({ records, checkpoint }) => {
        await this.beforeWrite(records);
        const rejected = records.filter(this.rejects);
        if (rejected.length > 0) return rejected.map((record) => ({ record, error: new Error('too large') }));
        for (const record of records) {
          if (record.value === undefined) this.rows.delete(toId(record));
          else this.rows.set(toId(record), record.value);
        }
        this.written.push(...records);
        this.checkpoint = checkpoint;
        return undefined;
      },
      async *scan() {
        yield await listKeys();
      },
      compare: (records) => {
        const different = records.filter((record) => {
          const stored = this.rows.get(toId(record));
          return JSON.stringify(stored) !== JSON.stringify(record.value);
        });
        const differences = different.map((record) => ({ record, isMissing: !this.rows.has(toId(record)) }));
        return Promise.resolve(differences);
      },
    };
  }

  #refuses(fence: MemoryTarget['fence'], isTakeover: boolean): boolean {
    // No runner has used the target yet.
    if (this.fence.scope === '') return false;
    // Tokens of different scopes cannot be compared.
    if (fence.scope !== this.fence.scope) return !isTakeover;
    return fence.token < this.fence.token;
  }
}
