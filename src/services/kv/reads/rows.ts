import { dotToText } from '../../../model/vector/dot.js';
import type { Entry } from '../../../model/entry.js';
import { stampToText } from '../../../model/timestamp.js';
import type { OpResult } from '../../../replica/core/step.js';
import type { Row, WriteResult } from '../../../contract/types/rows.js';

export const rowOf = (key: string, value: string, entry: Entry): Row => ({ key, value, ...namesOf(entry) });

/** Adds a copy of the entry's tags, if it has any. This may read the entry's frame from the disk. */
export function addTags<T extends object>(row: T, { meta }: Entry): T & Pick<Row, 'tags'> {
  return meta?.tags ? { ...row, tags: [...meta.tags] } : row;
}

/** Approximate size of a row's tags, for the size limit of a page. */
export const measureTags = ({ tags }: Pick<Row, 'tags'>): number => tags?.join().length ?? 0;

/** The version and timestamp of a write as text. */
export const namesOf = (
  entry: Pick<Entry, 'origin' | 'seq' | 'stamp'>,
): { version: string; timestamp: string } => ({
  version: dotToText(entry),
  timestamp: stampToText(entry.stamp),
});

const resultOf = ({ found, entry }: OpResult): WriteResult =>
  entry ? { found, ...namesOf(entry) } : { found };

export const resultsOf = (results: readonly OpResult[]): WriteResult[] => results.map(resultOf);
