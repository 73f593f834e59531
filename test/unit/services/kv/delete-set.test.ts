import { describe, expect, test } from '@jest/globals';
import { deleteSet } from '../../../../src/services/kv/engines/set-engine.ts';
import type { SetMemberRange, Page } from '../../../../src/contract/types/rows.ts';
import { RumeurError } from '../../../../src/model/base/errors.ts';
import type { WriterId } from '../../../../src/model/base/ids.ts';
import { sealEntry } from '../../../../src/model/entry.ts';
import { createStamp } from '../../../../src/model/timestamp.ts';
import type { OpResult } from '../../../../src/replica/core/inputs-and-effects.ts';

/**
 * Creates a fake set that returns its members in small pages. Records how many members each commit removes.
 */
function createSet(size: number, { rowsPerPage, failAt }: { rowsPerPage: number; failAt?: number }) {
  const elements = Array.from({ length: size }, (_, i) => String(i).padStart(6, '0'));
  const commits: number[] = [];
  let seq = 0;
  const readSetMembers = ({ after = '', limit }: SetMemberRange): Page<string> => {
    const from = elements.findIndex((element) => element > after);
    if (from < 0) return { rows: [] };
    const rows = elements.slice(from, from + Math.min(limit, rowsPerPage));
    const last = rows.at(-1);
    const isLastPage = last === undefined || last === elements.at(-1);
    return isLastPage ? { rows } : { rows, after: last };
  };
  const remove = (batch: readonly string[]): Promise<readonly OpResult[]> => {
    if (commits.length === failAt) {
      return Promise.reject(new RumeurError('DISK_FULL', 'disk is full', { hint: 'free some space' }));
    }
    commits.push(batch.length);
    return Promise.resolve(
      batch.map((key) => {
        seq++;
        const stamp = createStamp(seq);
        const entry = sealEntry({
          writerId: 'writer-00000000000000' as WriterId,
          seq,
          stamp,
          key,
          value: null,
        });
        return { found: true, entry, cell: [entry] };
      }),
    );
  };
  return { commits, run: () => deleteSet(readSetMembers, remove) };
}

describe('deleteSet', () => {
  test.each([1000, 7])('removes up to 1,000 members in one commit, with pages of %i', async (rowsPerPage) => {
    const { commits, run } = createSet(1000, { rowsPerPage });
    expect(await run()).toMatchObject({ found: true, version: 'writer-00000000000000.1000' });
    expect(commits).toEqual([1000]);
  });

  test('removes a larger set in commits of 1,000 members', async () => {
    const { commits, run } = createSet(2500, { rowsPerPage: 700 });
    expect(await run()).toMatchObject({ found: true, version: 'writer-00000000000000.2500' });
    expect(commits).toEqual([1000, 1000, 500]);
  });

  test('reports how many members were removed before a failure', async () => {
    await expect(createSet(2500, { rowsPerPage: 1000, failAt: 2 }).run()).rejects.toMatchObject({
      code: 'DISK_FULL',
      message: 'disk is full; 2000 members of the set were already removed',
      hint: 'free some space; delete the set again to remove the rest',
    });
    await expect(createSet(2500, { rowsPerPage: 1000, failAt: 0 }).run()).rejects.toMatchObject({
      message: 'disk is full',
    });
  });
});
