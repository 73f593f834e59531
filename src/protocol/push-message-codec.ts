/*
 * A push is normally one frame. If an atomic batch spans several frames, they are concatenated into one push,
 * so that the receiver gets either all of them or none.
 */
import { Buffer } from 'node:buffer';
import { type Intervals, NO_INTERVALS, union } from '../model/base/intervals.ts';
import type { Frame } from './frame/frame.ts';
import { FIXED_HEADER_BYTES, FRAME_LENGTH_OFFSET, readUint32 } from './frame/layout.ts';
import { MAX_OPERATIONS, MAX_PUSH_FRAMES } from './limits.ts';
import { MalformedMessage } from './codec/fields.ts';
import type { Push } from './messages.ts';

/** The frames of one push message. They share a bucket and writer id, and ascend by sequence number. */
export type PushFrames = readonly [Frame, ...Frame[]];

export const listFrames = ({ frame, moreFrames = [] }: Push): PushFrames => [frame, ...moreFrames];

export function listSeqs(frames: PushFrames): Intervals {
  let all = NO_INTERVALS;
  for (const { seqs } of frames) {
    // The first frame needs no merge.
    all = all.length === 0 ? seqs : union(all, seqs);
  }
  return all;
}

export const countWrites = (frames: PushFrames): number => frames.reduce((sum, { count }) => sum + count, 0);

export const countBytes = (frames: PushFrames): number => frames.reduce((sum, { length }) => sum + length, 0);

/**
 * Groups the frames of one writer into push messages. The frames must be sorted by sequence number. The
 * frames of one atomic batch stay together.
 */
export function groupIntoPushes(frames: Iterable<Frame>): PushFrames[] {
  const pushes: [Frame, ...Frame[]][] = [];
  for (const frame of frames) {
    const current = pushes.at(-1);
    if (current && belongsToPush(current, frame)) current.push(frame);
    else pushes.push([frame]);
  }
  return pushes;
}

/** Whether the frame continues the atomic batch at the end of a push message that still has room. */
function belongsToPush(frames: PushFrames, frame: Frame): boolean {
  if (frames.length >= MAX_PUSH_FRAMES) return false;
  const previous = frames.at(-1) as Frame;
  const lastBatch = previous.batch(previous.count - 1);
  return lastBatch !== undefined && lastBatch.first === frame.batch(0)?.first;
}

export function encodePush(frames: PushFrames, hops: number): Uint8Array {
  const first = frames[0].withHops(hops);
  if (frames.length === 1) return first;
  const rest = frames.slice(1).map(({ bytes }) => bytes);
  return Buffer.concat([first, ...rest]);
}

/** @throws MalformedMessage */
export function decodePush(bytes: Uint8Array, hops: number, open: (frame: Uint8Array) => Frame): Push {
  const length = readFrameLength(bytes, 0);
  if (length === bytes.length) return { type: 'push', hops, frame: open(bytes) };
  const frame = open(bytes.subarray(0, length));
  const moreFrames: Frame[] = [];
  let { count, last } = frame;
  let at = length;
  while (at < bytes.length) {
    const end = at + readFrameLength(bytes, at);
    const next = open(bytes.subarray(at, end));
    const hasSameSource = next.bucket === frame.bucket && next.writerId === frame.writerId;
    if (!hasSameSource || next.first <= last) {
      throw new MalformedMessage('frames of a push must ascend and share a bucket and writer id');
    }
    count += next.count;
    moreFrames.push(next);
    if (moreFrames.length >= MAX_PUSH_FRAMES || count > MAX_OPERATIONS) {
      throw new MalformedMessage('push has too many frames or writes');
    }
    last = next.last;
    at += next.length;
  }
  return { type: 'push', hops, frame, moreFrames };
}

/** Returns the length of the frame that begins at `at`, limited to the rest of the message. */
function readFrameLength(bytes: Uint8Array, at: number): number {
  const rest = bytes.length - at;
  if (rest <= FIXED_HEADER_BYTES) return rest;
  const length = readUint32(bytes, at + FRAME_LENGTH_OFFSET);
  return Math.min(length, rest);
}
