import { dotToText } from '../../../model/vector/dot.js';
import type { Entry } from '../../../model/entry.js';
import { stampToText } from '../../../model/timestamp.js';
import type { OpResult } from '../../../replica/core/step.js';
import type { Row, WriteResult } from '../../../contract/types/rows.js';

export const toRow = (key: string, value: string, entry: Entry): Row => ({ key, value, ...formatWriteId(entry) });

/** Adds a copy of the entry's tags, if it has any. This may read the entry's frame from the disk. */
export function addTags<T extends object>(row: T, { meta }: Entry): T & Pick<Row, 'tags'> {
  return meta?.tags ? { ...row, tags: [...meta.tags] } : row;
}

/** Approximate size of a row's tags, for the size limit of a page. */
export const measureTags = ({ tags }: Pick<Row, 'tags'>): number => tags?.join().length ?? 0;

/** The version and timestamp of a write as text. */
export const formatWriteId = (
  entry: Pick<Entry, 'origin' | 'seq' | 'stamp'>,
): { version: string; timestamp: string } => ({
  version: dotToText(entry),
  timestamp: stampToText(entry.stamp),
});

const toWriteResult = ({ found, entry }: OpResult): WriteResult =>
  entry ? { found, ...formatWriteId(entry) } : { found };

export const toWriteResults = (results: readonly OpResult[]): WriteResult[] => results.map(toWriteResult);
