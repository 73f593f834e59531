import { hash, randomUUID } from 'node:crypto';
import * as z from 'zod';
import type { Bucket } from '../contract/database.ts';
import { type DeadLetter, deadLetter } from '../contract/schemas/connectors.ts';
import type { KeyChange } from '../contract/types/options.ts';
import { RumeurError } from '../model/base/errors.ts';
import type { ParsedConnector } from '../contract/connectors/definition.ts';
import { isAmbiguous, RetrySchedule } from './record-retries.ts';
import { toKeyText } from './records.ts';
import type { RecordKey } from '../contract/connectors/sink.ts';
import { toCheckpointKey, toDeadLetterPrefix } from './state-bucket.ts';

const MAX_CHANGES_PER_COMMIT = 200;

const claimRecord = z.object({ scope: z.string(), checkpoint: z.string().optional() });

/**
 * The records of one connector that only its runner may change: the checkpoint and the dead letters. Each
 * commit is conditional on the runner's previous one, so a former runner's commits fail. Call one method at a
 * time.
 */
export class ClaimedState {
  /** The keys of the dead letters, by `toKeyText`. */
  readonly deadLetters = new Map<string, RecordKey>();
  readonly retries = new RetrySchedule();
  record: z.output<typeof claimRecord> = { scope: randomUUID() };
  readonly #bucket: Bucket<unknown>;
  readonly #connector: ParsedConnector;
  readonly #signal: AbortSignal;
  #version: string | null = null;

  constructor(bucket: Bucket<unknown>, connector: ParsedConnector, signal: AbortSignal) {
    this.#bucket = bucket;
    this.#connector = connector;
    this.#signal = signal;
  }

  /** Loads the records. @param isTakeover starts a new scope, in which any fencing token is the highest */
  async claim(isTakeover: boolean): Promise<void> {
    const { name } = this.#connector;
    const options = { consistency: 'linearizable', signal: this.#signal } as const;
    const stored = await this.#bucket.entry(toCheckpointKey(name), options);
    this.#version = stored?.version ?? null;
    const storedRecord = claimRecord.safeParse(stored?.value).data;
    if (storedRecord) {
      // A takeover keeps the random scope with which this object was created.
      const scope = isTakeover ? this.record.scope : storedRecord.scope;
      this.record = { ...storedRecord, scope };
    }
    await this.#commit([]);
    for await (const { value } of this.#bucket.entries({ prefix: toDeadLetterPrefix(name), ...options })) {
      const letter = deadLetter.safeParse(value).data;
      if (letter) this.#remember(letter);
    }
  }

  async saveCheckpoint(checkpoint: string): Promise<void> {
    if (checkpoint === this.record.checkpoint) return;
    this.record = { ...this.record, checkpoint };
    await this.#commit([]);
  }

  /** Stores as many dead letters as fit. @throws `LIMIT_REACHED` if any does not */
  async addDeadLetters(letters: readonly DeadLetter[]): Promise<void> {
    const { maxDeadLetters } = this.#connector;
    const changes: KeyChange[] = [];
    let overflow: DeadLetter | undefined;
    for (const letter of letters) {
      const text = toKeyText(letter);
      if (this.deadLetters.size >= maxDeadLetters && !this.deadLetters.has(text)) {
        overflow ??= letter;
      } else {
        this.#remember(letter);
        changes.push({ key: this.#toKey(text), value: letter });
      }
    }
    await this.#commit(changes);
    if (!overflow) return;
    const cause = `${toKeyText(overflow)} failed with ${overflow.error.code}: ${overflow.error.message}`;
    throw new RumeurError(
      'LIMIT_REACHED',
      `the list of ${maxDeadLetters} dead letters is full, and ${cause}`,
      {
        hint: 'correct the cause, then run "connector retry"; or raise maxDeadLetters',
      },
    );
  }

  async removeDeadLetters(keys: readonly RecordKey[]): Promise<void> {
    if (this.deadLetters.size === 0) return;
    for (const key of keys) this.retries.remove(key);
    const deletes: KeyChange[] = [];
    for (const text of keys.map(toKeyText)) {
      const wasDeadLetter = this.deadLetters.delete(text);
      if (wasDeadLetter) deletes.push({ key: this.#toKey(text), deleted: true });
    }
    if (deletes.length > 0) await this.#commit(deletes);
  }

  #remember(letter: DeadLetter): void {
    const key = { bucket: letter.bucket, key: letter.key };
    this.deadLetters.set(toKeyText(key), key);
    if (isAmbiguous(letter.error)) this.retries.add(key);
    else this.retries.remove(key);
  }

  /** A source key may be too long to be part of another key. */
  #toKey(text: string): string {
    return toDeadLetterPrefix(this.#connector.name) + hash('sha256', text, 'base64url');
  }

  async #commit(changes: readonly KeyChange[]): Promise<void> {
    const key = toCheckpointKey(this.#connector.name);
    const remaining = [...changes];
    // The claim record is written even if there are no changes.
    do {
      const guard = { key, value: this.record, ifVersion: this.#version };
      const batch = [guard, ...remaining.splice(0, MAX_CHANGES_PER_COMMIT)];
      const [result] = await this.#bucket.batch(batch, { signal: this.#signal });
      this.#version = result?.version ?? null;
    } while (remaining.length > 0);
  }
}
