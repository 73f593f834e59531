import type { StatementOf, TrustStatement } from './trust-statement-schemas.ts';

/** A statement with a valid signature. Its signer is not necessarily trusted. */
export interface SignedRecord<S extends TrustStatement = TrustStatement> {
  /** A digest of the signer and the statement. */
  readonly id: string;
  /** The fingerprint of the signer. */
  readonly by: string;
  readonly statement: S;
  /** The record as it is stored and sent. */
  readonly json: string;
}

export type RecordOf<K extends TrustStatement['kind']> = SignedRecord<StatementOf<K>>;

export const hasKind = <K extends TrustStatement['kind']>(
  record: SignedRecord,
  kind: K,
): record is RecordOf<K> => record.statement.kind === kind;

/** A batch ends with the record that exceeds this total length. */
const BATCH_LENGTH = 2 ** 17;

/** Returns the first records that fit into one write or message. */
export function limitBatch(records: readonly SignedRecord[], maxCount: number): SignedRecord[] {
  const batch: SignedRecord[] = [];
  let length = 0;
  for (const record of records.slice(0, maxCount)) {
    if (length >= BATCH_LENGTH) break;
    batch.push(record);
    length += record.json.length;
  }
  return batch;
}
