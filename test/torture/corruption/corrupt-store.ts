import { Buffer } from 'node:buffer';
import {
  copyFileSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import type { Random } from '../../../src/model/base/random.ts';
import { segmentFileName } from '../../../src/storage/log/segment-frame-source.ts';
import { findNewestSegment } from '../tools/segments.ts';
import { pickWeighted } from '../../tools/pick-weighted.ts';

const BLOCK = 4096;

/** The kinds of corruption. */
export const CORRUPTION_KINDS = [
  'bit',
  'zeroed block',
  'random block',
  'swapped blocks',
  'truncation',
  'missing segment',
  'doubled segment',
  'swapped segments',
] as const;
export type CorruptionKind = (typeof CORRUPTION_KINDS)[number];

/** Corrupts a random file of a store, and returns a description. */
export function corruptStore(directory: string, kind: CorruptionKind, random: Random): string {
  const name = drawFile(directory, random);
  const path = join(directory, name);
  const other = drawFile(directory, random);
  switch (kind) {
    case 'missing segment':
      rmSync(path);
      return `${name} was deleted`;
    case 'doubled segment': {
      // Copy the file over another segment, or add the copy as a new last segment.
      const to = other === name ? segmentFileName(findNewestSegment(directory) + 1) : other;
      copyFileSync(path, join(directory, to));
      return `${to} is a copy of ${name}`;
    }
    case 'swapped segments':
      if (other === name) {
        renameSync(path, join(directory, segmentFileName(findNewestSegment(directory) + 1)));
        return `${name} was renamed`;
      }
      renameSync(path, join(directory, 'x'));
      renameSync(join(directory, other), path);
      renameSync(join(directory, 'x'), join(directory, other));
      return `${name} and ${other} are swapped`;
    case 'bit':
    case 'zeroed block':
    case 'random block':
    case 'swapped blocks':
    case 'truncation': {
      const bytes = readFileSync(path);
      const [what, corrupted] = change(bytes, kind, random);
      // Write in place, so that a peer with the file open sees the change.
      writeFileSync(path, corrupted, { flag: 'r+' });
      if (corrupted.length < bytes.length) writeFileSync(path, corrupted);
      return `${name}: ${what}`;
    }
  }
}

/** Picks a file with a probability proportional to its size. */
function drawFile(directory: string, random: Random): string {
  const names = readdirSync(directory).filter((name) => /\.(log|closed)$/.test(name));
  const files = names.map((name) => ({ name, weight: statSync(join(directory, name)).size }));
  return pickWeighted(files, random)?.name ?? '';
}

function change(
  bytes: Buffer,
  kind: 'bit' | 'zeroed block' | 'random block' | 'swapped blocks' | 'truncation',
  random: Random,
): [description: string, corrupted: Buffer] {
  const blocks = Math.ceil(bytes.length / BLOCK);
  const drawn = random.integer(0, blocks - 1);
  const block = bytes.subarray(drawn * BLOCK, (drawn + 1) * BLOCK);
  switch (kind) {
    case 'bit': {
      const at = random.integer(0, bytes.length - 1);
      const bit = random.integer(0, 7);
      bytes.writeUInt8(bytes.readUInt8(at) ^ (1 << bit), at);
      return [`bit ${bit} of byte ${at}`, bytes];
    }
    case 'zeroed block':
      block.fill(0);
      return [`block ${drawn} of ${blocks} zeroed`, bytes];
    case 'random block':
      for (let i = 0; i < block.length; i++) block[i] = random.integer(0, 255);
      return [`block ${drawn} of ${blocks} random`, bytes];
    case 'swapped blocks': {
      const other = random.integer(0, blocks - 1);
      const there = bytes.subarray(other * BLOCK, (other + 1) * BLOCK);
      const copy = Buffer.from(block);
      there.copy(block);
      copy.copy(there);
      return [`blocks ${drawn} and ${other} of ${blocks} swapped`, bytes];
    }
    case 'truncation': {
      const length = random.integer(0, bytes.length - 1);
      return [`${length} of ${bytes.length} bytes are left`, bytes.subarray(0, length)];
    }
  }
}
