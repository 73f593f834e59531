import { Buffer } from 'node:buffer';
import type { WriterId } from '../model/base/ids.ts';
import { MAX_BLOCKS } from './limits.ts';
import {
  MalformedMessage,
  bytes,
  checked,
  checkUnique,
  type Field,
  inList,
  type FieldReader,
  uint,
} from './codec/fields.ts';

/**
 * The block size at each level of the hash tree, as a power of two. A block contains the versions of one
 * writer, starting at sequence number `index * 2^shift`. Each block spans 64 blocks of the level below. Peers
 * compare block hashes with each other, so these sizes are part of the protocol.
 */
export const RANGE_SHIFTS = [4, 10, 16] as const;

/** A message carries only this many bytes of a block's hash, which is enough to detect a difference. */
export const SUM_BYTES = 8;

/** A level of `RANGE_SHIFTS`; 0 is the finest. */
export type RangeLevel = 0 | 1 | 2;

/** A range of one writer's sequence numbers, starting at `index * 2 ** RANGE_SHIFTS[level]`. */
export interface RangeBlock {
  readonly writerId: WriterId;
  readonly level: number;
  readonly index: number;
}

const BLOCK_SIZES = RANGE_SHIFTS.map((shift) => 2 ** shift);

/** Returns the index of the block that contains `seq`. Uses division, because `>>` truncates to 32 bits. */
export const getBlockIndex = (seq: number, level: RangeLevel): number =>
  Math.floor(seq / (BLOCK_SIZES[level] as number));

/** Whether the level exists and all sequence numbers of the block are safe integers. */
export function isBlock(level: number, index: number): boolean {
  const shift = RANGE_SHIFTS[level];
  if (shift === undefined || index < 0) return false;
  const firstSeq = index * 2 ** shift;
  return firstSeq <= Number.MAX_SAFE_INTEGER;
}

/** `sum` is the first `SUM_BYTES` of the block's hash. */
type Block = RangeBlock & { readonly sum: Uint8Array };
type Run = [Block, ...Block[]];

/** Encodes blocks as `[writer id, level, first index, sums, ...]`. Adjacent blocks share one such group. */
export function blockList(writerIdField: Field<WriterId>): Field<readonly Block[]> {
  const list = inList<readonly Block[]>({
    write(blocks, to) {
      for (const run of splitIntoRuns(blocks)) {
        const { writerId, level, index } = run[0];
        const sums = Buffer.concat(run.map(({ sum }) => sum));
        writerIdField.write(writerId, to);
        to.push(level, index, sums);
      }
    },
    read(from) {
      const blocks: Block[] = [];
      while (from.hasMore) readRun(from, writerIdField, blocks);
      return blocks;
    },
  });
  return checked(list, (blocks) => checkUnique(blocks.map(toBlockId), 'a block'));
}

const toBlockId = ({ writerId, level, index }: Block): string => `${writerId}/${level}/${index}`;

/**
 * Splits blocks into groups, keeping their order. The blocks of a group have the same writer id, the same
 * level and consecutive indexes.
 */
function splitIntoRuns(blocks: readonly Block[]): Run[] {
  const runs: Run[] = [];
  let before: Block | undefined;
  for (const block of blocks) {
    const follows =
      before?.writerId === block.writerId && before.level === block.level && before.index + 1 === block.index;
    if (follows) runs[runs.length - 1]?.push(block);
    else runs.push([block]);
    before = block;
  }
  return runs;
}

function readRun(from: FieldReader, writerIdField: Field<WriterId>, blocks: Block[]): void {
  const writerId = writerIdField.read(from);
  const level = uint.read(from);
  const first = uint.read(from);
  const sums = bytes.read(from);
  const count = sums.length / SUM_BYTES;
  if (!Number.isInteger(count) || count === 0) {
    throw new MalformedMessage('block hashes have an invalid size');
  }
  if (blocks.length + count > MAX_BLOCKS) throw new MalformedMessage('list is too long');
  if (!isBlock(level, first + count - 1)) throw new MalformedMessage('block level or index is out of range');
  for (let i = 0; i < count; i++) {
    blocks.push({
      writerId,
      level,
      index: first + i,
      sum: sums.subarray(i * SUM_BYTES, (i + 1) * SUM_BYTES),
    });
  }
}
