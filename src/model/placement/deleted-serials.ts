import { getOrCreate } from '../base/collections.ts';
import { equal, has, type Intervals, NO_INTERVALS, subtract, union } from '../base/intervals.ts';
import type { BucketNumber } from './bucket-ids.ts';
import type { DeletionSummary } from './statements.ts';

/**
 * The maximum number of ranges in a summary, which must fit into one value. Further deletions in its page take
 * one statement each.
 */
export const MAX_SUMMARY_RANGES = 32_768;

/** The deletions are divided into 36 pages, so that a deletion rewrites only a small part of them. */
export const toPage = (series: string): string => series.charAt(0);

/** The union of some deletion summaries. */
export class DeletedSerials {
  /** The serials by page and series. */
  readonly #pages = new Map<string, Map<string, Intervals>>();

  constructor(summaries: readonly DeletionSummary[] = []) {
    for (const summary of summaries) this.add(summary);
  }

  /** Returns whether the summary has a new deletion. */
  add({ page, serials }: DeletionSummary): boolean {
    const rows = getOrCreate(this.#pages, page, () => new Map<string, Intervals>());
    let hasChanged = false;
    for (const [series, added] of serials) {
      const before = rows.get(series) ?? NO_INTERVALS;
      const after = union(before, added);
      if (equal(before, after)) continue;
      rows.set(series, after);
      hasChanged = true;
    }
    return hasChanged;
  }

  has({ series, serial }: BucketNumber): boolean {
    return has(this.#get(series), serial);
  }

  includes({ serials }: DeletionSummary): boolean {
    return serials.every(([series, ranges]) => subtract(ranges, this.#get(series)).length === 0);
  }

  /** Returns a summary with the deletions of `summary`, and those that this set has in the same page. */
  extend(summary: DeletionSummary): DeletionSummary {
    const merged = new DeletedSerials([this.#summarize(summary.page), summary]);
    return merged.#summarize(summary.page);
  }

  #summarize(page: string): DeletionSummary {
    const serials = [...(this.#pages.get(page) ?? [])];
    serials.sort(([a], [b]) => (a < b ? -1 : 1));
    return { kind: 'summary', page, serials };
  }

  #get(series: string): Intervals {
    return this.#pages.get(toPage(series))?.get(series) ?? NO_INTERVALS;
  }
}

export const countRanges = ({ serials }: DeletionSummary): number =>
  serials.reduce((sum, [, ranges]) => sum + ranges.length / 2, 0);
