import { describe, expect, test } from '@jest/globals';
import { Buffer } from 'node:buffer';
import { createHash } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { crc32 } from 'node:zlib';
import * as limits from '../../src/protocol/limits.ts';
import { MAX_KEY_BYTES } from '../../src/model/base/ids.ts';
import { toHex } from '../../src/model/base/bytes.ts';
import { sealEntry, type UnsealedEntry } from '../../src/model/entry.ts';
import { readHash128, SetHash } from '../../src/model/state-hash.ts';
import { hashEntry as termOfEntry } from '../tools/hash-entry.ts';
import { POLICIES } from '../../src/model/policies/policy.ts';
import { decodeMessage } from '../../src/protocol/codec.ts';
import { FRAME_KIND } from '../../src/protocol/frame/layout.ts';
import { hashMemberVersion } from '../../src/protocol/member-records.ts';
import type { PeerMessage } from '../../src/protocol/messages.ts';
import { RANGE_SHIFTS, type RangeBlock } from '../../src/protocol/hash-tree-blocks.ts';
import { parseCodeBlocks, extractProse, readPage, parseTableRows, ROOT } from '../tools/markdown.ts';
import {
  describeMessage,
  encodeDescribed,
  reviveEntry,
  reviveRecord,
  reviveVector,
} from '../unit/protocol/wire-json.ts';

/**
 * Maps every message type to its number on the wire. The compiler requires an entry for each type, and the
 * tests require a section in the protocol documentation for each entry. `push` has no number, because it is
 * sent as a raw frame.
 */
const TYPES: Readonly<Record<PeerMessage['type'], number | undefined>> = {
  hello: 1,
  goodbye: 2,
  push: undefined,
  digest: 4,
  same: 5,
  vectors: 6,
  deltaRequest: 7,
  chunk: 8,
  credit: 9,
  cancel: 10,
  repairRequired: 11,
  ping: 12,
  pong: 13,
  peers: 14,
  ack: 15,
  compare: 16,
  differ: 17,
  listing: 18,
  answer: 19,
  roster: 20,
  members: 21,
  have: 22,
  graft: 23,
  prune: 24,
  probe: 25,
  probed: 26,
  shuffle: 27,
  shuffled: 28,
  topic: 29,
  ackRequest: 30,
  ackResponse: 31,
  seenSeqs: 32,
  subscribeSender: 33,
  voterHello: 34,
  requestVote: 35,
  vote: 36,
  append: 37,
  appendAck: 38,
  heartbeats: 56,
  heartbeatAcks: 57,
  forward: 39,
  forwardResult: 40,
  statusRequest: 41,
  statusResponse: 42,
  pastWriters: 43,
  hostAlive: 44,
  bucketHeld: 45,
  bucketClosed: 46,
  copyQuery: 47,
  copyReport: 48,
  relay: 49,
  trust: 50,
  bootstrapQuery: 51,
  bootstrapReply: 52,
  writerOffer: 53,
  writerRequest: 54,
  writerTransfer: 55,
  vectorPart: 63,
  topicSeqs: 64,
  joinView: 65,
  vectorQuery: 66,
  vectorReport: 67,
  routes: 68,
};

const page = readPage('docs/internals/protocol.md');
const blocks = parseCodeBlocks(page);
const findBlocks = (heading: string, language: string): string[] =>
  blocks.filter((block) => block.heading === heading && block.language === language).map(({ text }) => text);

/** For the bytes of the other messages, the page refers to the golden samples. */
const SHOWN_AS_BYTES = ['hello', 'goodbye', 'push'];
const goldenFile = join(ROOT, `test/compatibility/golden/protocol-${limits.PROTOCOL_MAX}/messages.json`);
const goldenSamples = JSON.parse(readFileSync(goldenFile, 'utf8')) as { hex: string }[];
const goldenHexes = goldenSamples.map(({ hex }) => hex);

/** Formats bytes as hex with 32 bytes per line, as the protocol documentation does. */
function formatHex(bytes: Uint8Array): string {
  const spaced = toHex(bytes).replaceAll(/(.{2})(?=.)/g, '$1 ');
  // Replace the space after every 32nd byte.
  return spaced.replaceAll(/((?:\S\S ){31}\S\S) /g, '$1\n');
}

describe('docs/internals/protocol.md', () => {
  for (const [type, number] of Object.entries(TYPES)) {
    const heading = number === undefined ? `\`${type}\`` : `\`${type}\` (${number})`;

    test(`${heading}: the hex and JSON examples encode and decode to each other`, () => {
      const examples = findBlocks(heading, 'json');
      expect(examples.length).toBe(1);
      const described = JSON.parse(examples[0] ?? '') as Record<string, unknown>;
      expect(described['type']).toBe(type);
      const bytes = Buffer.from(encodeDescribed(described));
      expect(goldenHexes).toContain(toHex(bytes));
      expect(findBlocks(heading, 'hex')).toEqual(SHOWN_AS_BYTES.includes(type) ? [formatHex(bytes)] : []);
      expect(describeMessage(bytes)).toEqual(described);
      const [first, second] = bytes;
      // A frame starts with its kind. In other messages, the number follows the header of the list.
      if (number === undefined) expect(first).toBe(FRAME_KIND);
      else expect(second).toBe(number);
    });
  }

  test('documents no unknown message', () => {
    const headings = [...extractProse(page).matchAll(/^### `(\w+)`(?: \(\d+\))?$/gm)].map(([, type]) => type);
    expect(headings).toEqual(Object.keys(TYPES));
  });

  test('has a correct example of a vector hash', () => {
    const [json = ''] = findBlocks('Version vectors', 'json');
    const vector = reviveVector(JSON.parse(json));
    expect(findBlocks('Version vectors', 'text')).toEqual([vector.toText()]);
    expect(findBlocks('Version vectors', 'hex')).toEqual([formatHex(vector.hash())]);
  });

  test('has a correct example of state hashes', () => {
    const entries = workedExample();
    const [hashed, terms, state] = findBlocks('State hashes', 'hex');
    // Recompute the hashes as the protocol documentation describes. Using the product code here would only
    // compare that code with itself.
    const preimages = entries.map(buildPreimage);
    expect(hashed).toBe(preimages.map(formatHex).join('\n'));
    const byPage = entries.map(({ writerId }, i) => computeTerm(writerId, preimages[i] as Buffer));
    const byCode = entries.map((entry) => sum([entry]));
    expect(byPage.map(toHex)).toEqual(byCode.map(toHex));
    expect(terms).toBe(byPage.map(formatHex).join('\n'));
    expect(entries.map(({ value }) => value === null)).toEqual([false, true, false]);
    const live = entries.filter(({ value }) => value !== null);
    expect(state).toBe(formatHex(sum(live)));
  });

  test('has sums in the `compare` example that match the example of state hashes', () => {
    const [json = ''] = findBlocks('`compare` (16)', 'json');
    const { blocks } = JSON.parse(json) as { blocks: (RangeBlock & { sum: string })[] };
    const entries = workedExample();
    const computeBlockSum = ({ writerId, level, index }: RangeBlock): string => {
      const size = 2 ** (RANGE_SHIFTS[level] ?? NaN);
      const inBlock = entries.filter(
        (entry) => entry.writerId === writerId && Math.floor(entry.seq / size) === index,
      );
      const live = inBlock.filter(({ value }) => value !== null);
      return toHex(sum(live).subarray(0, 8));
    };
    expect(blocks.map(({ sum: written }) => written)).toEqual(blocks.map(computeBlockSum));
    expect(blocks.length).toBeGreaterThan(1);
  });

  test('has a correct example of a member hash', () => {
    const [json = ''] = findBlocks('Members', 'json');
    const records = (JSON.parse(json) as Record<string, unknown>[]).map(reviveRecord);
    const [text = ''] = findBlocks('Members', 'text');
    const [digests, hash] = findBlocks('Members', 'hex');
    // Recompute the hashes as the protocol documentation describes. Using the product code here would only
    // compare that code with itself.
    const bySha = text.split('\n').map((row) => createHash('sha256').update(row).digest().subarray(0, 16));
    expect(digests).toBe(bySha.map(formatHex).join('\n'));
    expect(records.map((record) => toHex(hashMemberVersion(record)))).toEqual(bySha.map(toHex));
    const total = new SetHash();
    for (const digest of bySha) total.add(readHash128(digest));
    expect(hash).toBe(formatHex(total.toBytes()));
  });

  test('has a correct table of levels', () => {
    const rows = parseTableRows(page, 2).filter(
      (cells) => cells.length === 2 && cells.every((cell) => /^\d+$/.test(cell)),
    );
    const sizes = RANGE_SHIFTS.map((shift, level) => [String(level), String(2 ** shift)]);
    expect(rows).toEqual(sizes);
  });

  test('refers to a table that lists every policy', () => {
    const rows = parseTableRows(readPage('docs/internals/replication.md'), 3).map(([name = '']) => name);
    const policies = POLICIES.map((name) => `\`${name}\``);
    expect(rows.filter((name) => policies.includes(name))).toEqual(policies);
  });

  test('has a correct table of limits', () => {
    const rows = parseTableRows(page, 3).filter(([, value]) => /^\d+$/.test(value ?? ''));
    const written = rows.map(([name = '', value]) => [name.slice(1, -1), Number(value)] as const);
    expect(Object.fromEntries(written)).toEqual({ ...limits, MAX_KEY_BYTES });
  });

  test('has a correct example of an error', () => {
    expect(() => decodeMessage(Buffer.from('9163', 'hex'))).toThrow('unknown message type 99');
    expect(page.text).toContain('`malformed message: unknown message\ntype 99`');
  });
});

function workedExample(): UnsealedEntry[] {
  const [json = ''] = findBlocks('State hashes', 'json');
  const described = JSON.parse(json) as Record<string, unknown>[];
  return described.map(reviveEntry);
}

function buildPreimage({ value, seq, key, context }: UnsealedEntry): Buffer {
  const bytes = Buffer.alloc(16);
  bytes.writeBigUInt64LE(BigInt(seq));
  const contextHash = context && createHash('sha256').update(context.toText()).digest().subarray(0, 16);
  const content = Buffer.concat([Buffer.from(value ?? ''), contextHash ?? Buffer.alloc(0)]);
  const checksum = crc32(content);
  // The lowest bit of the checksum is replaced by whether the entry has a value.
  const valueBit = value === null ? 0 : 1;
  bytes.writeUInt32LE(checksum - (checksum % 2) + valueBit, 8);
  // FNV-1a with 32 bits, over the key's UTF-16 code units.
  let keyHash = 2_166_136_261n;
  for (let i = 0; i < key.length; i++) {
    keyHash = BigInt.asUintN(32, (keyHash ^ BigInt(key.charCodeAt(i))) * 16_777_619n);
  }
  bytes.writeUInt32LE(Number(keyHash), 12);
  return bytes;
}

function computeTerm(writerId: string, bytes: Buffer): Buffer {
  const seeds = createHash('sha256').update(writerId).digest();
  const term = Buffer.alloc(16);
  for (const at of [0, 4, 8, 12]) term.writeUInt32LE(murmur3(bytes, seeds.readUInt32LE(at)), at);
  return term;
}

/** An independent implementation of MurmurHash3_x86_32. The input length must be a multiple of four bytes. */
function murmur3(bytes: Buffer, seed: number): number {
  const word = (n: bigint): bigint => BigInt.asUintN(32, n);
  const rotateLeft = (n: bigint, by: bigint): bigint => word(n << by) | (n >> (32n - by));
  let hash = BigInt(seed);
  for (let at = 0; at < bytes.length; at += 4) {
    const block = BigInt(bytes.readUInt32LE(at));
    const rotated = rotateLeft(word(block * 0xcc9e2d51n), 15n);
    hash ^= word(rotated * 0x1b873593n);
    hash = word(rotateLeft(hash, 13n) * 5n + 0xe6546b64n);
  }
  hash ^= BigInt(bytes.length);
  hash = word((hash ^ (hash >> 16n)) * 0x85ebca6bn);
  hash = word((hash ^ (hash >> 13n)) * 0xc2b2ae35n);
  return Number(hash ^ (hash >> 16n));
}

function sum(entries: readonly UnsealedEntry[]): Uint8Array {
  const fingerprint = new SetHash();
  for (const entry of entries) fingerprint.add(termOfEntry(sealEntry(entry)));
  return fingerprint.toBytes();
}
