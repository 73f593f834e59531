import { DEFAULT_BUCKET } from '../../src/model/base/ids.ts';
import { createIncompleteError, isManifest, type ExportManifest, type BucketPolicies } from './manifest.ts';
import { isInvalidRecord, type ParsedRecord } from './record-format.ts';

/**
 * Detects truncated exports by comparing the number of records with the count in each trailer. Also records
 * which buckets the file contains. Call `add` for every line in order, then call `checkComplete`. The file
 * may contain several concatenated exports.
 */
export class CompletenessCheck {
  readonly #policies = new Map<string, string>();
  /** The buckets that have at least one record. */
  readonly nonEmptyBuckets = new Set<string>();
  #awaitsTrailer = false;
  /** The number of records since the last header. */
  #records = 0;

  /** The bucket policies declared in the headers. Empty if the file has no header. */
  get policies(): BucketPolicies {
    return this.#policies;
  }

  /** @throws RumeurError `VALUE_INVALID` if lines are missing */
  add(line: ParsedRecord | ExportManifest): void {
    if (!isManifest(line)) this.#addRecord(line);
    else if (line.kind === 'header') this.#addHeader(line.policies);
    else this.#addTrailer(line.records);
  }

  #addRecord(record: ParsedRecord): void {
    this.#records++;
    if (!isInvalidRecord(record)) this.nonEmptyBuckets.add(record.bucket ?? DEFAULT_BUCKET);
  }

  #addHeader(policies: BucketPolicies): void {
    // An earlier export in the same file must have ended.
    this.checkComplete();
    for (const [name, policy] of policies) this.#policies.set(name, policy);
    this.#records = 0;
    this.#awaitsTrailer = true;
  }

  #addTrailer(expected: number): void {
    if (!this.#awaitsTrailer) throw createIncompleteError('its header is missing or not readable');
    if (this.#records !== expected) {
      throw createIncompleteError(`it has ${this.#records} records, but its trailer expects ${expected}`);
    }
    this.#awaitsTrailer = false;
  }

  /** @throws RumeurError `VALUE_INVALID` if a header has no trailer */
  checkComplete(): void {
    if (this.#awaitsTrailer) {
      throw createIncompleteError(`it is truncated after ${this.#records} records`);
    }
  }
}
