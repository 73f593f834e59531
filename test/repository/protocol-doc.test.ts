import { describe, expect, test } from '@jest/globals';
import { Buffer } from 'node:buffer';
import { createHash } from 'node:crypto';
import { crc32 } from 'node:zlib';
import * as limits from '../../src/protocol/limits.ts';
import { MAX_KEY_BYTES } from '../../src/model/base/ids.ts';
import { toHex } from '../../src/model/base/bytes.ts';
import { sealEntry, type UnsealedEntry } from '../../src/model/entry.ts';
import { readHash128, SetHash } from '../../src/model/state-hash.ts';
import { hashEntry as termOfEntry } from '../tools/hash-entry.ts';
import { POLICIES } from '../../src/model/policies/policy.ts';
import { decodeMessage } from '../../src/protocol/codec.ts';
import { hashMemberVersion } from '../../src/protocol/member-records.ts';
import { MESSAGE_TABLE } from '../../src/protocol/messages.ts';
import { RANGE_SHIFTS, type RangeBlock } from '../../src/protocol/hash-tree-blocks.ts';
import { buildMessageSamples } from '../compatibility/message-samples.ts';
import { parseCodeBlocks, readPage, parseTableRows } from '../tools/markdown.ts';
import {
  describeMessage,
  encodeDescribed,
  reviveEntry,
  reviveRecord,
  reviveVector,
} from '../unit/protocol/wire-json.ts';

const page = readPage('docs/internals/protocol.md');
const blocks = parseCodeBlocks(page);
const findBlocks = (heading: string, language: string): string[] =>
  blocks.filter((block) => block.heading === heading && block.language === language).map(({ text }) => text);

const samples = buildMessageSamples();

/** Returns the name of each field that the encoder reads, in wire order, with `?` if the field is optional. */
function listFields(type: keyof typeof MESSAGE_TABLE): string[] {
  const { hex = '' } = samples.find(({ message }) => message.type === type) ?? {};
  const message = decodeMessage(Buffer.from(hex, 'hex'));
  const names = new Set<string>();
  const spy = new Proxy(message, {
    get(target, name: string) {
      names.add(name);
      return Reflect.get(target, name) as unknown;
    },
  });
  const [, fields] = MESSAGE_TABLE[type];
  fields.write(spy as never, []);
  return [...names].map((name) => (name in message ? name : `${name}?`));
}

/** Formats bytes as hex with 32 bytes per line, as the protocol documentation does. */
function formatHex(bytes: Uint8Array): string {
  const spaced = toHex(bytes).replaceAll(/(.{2})(?=.)/g, '$1 ');
  // Replace the space after every 32nd byte.
  return spaced.replaceAll(/((?:\S\S ){31}\S\S) /g, '$1\n');
}

describe('docs/internals/protocol.md', () => {
  test('lists every message with its number and its fields, in wire order', () => {
    const lines = page.text.replaceAll('(…', '(peer, sender, n, hops').match(/^- \d+ `.*?`/gm) ?? [];
    const types = Object.keys(MESSAGE_TABLE) as (keyof typeof MESSAGE_TABLE)[];
    const expected = types.map(
      (type) => `- ${MESSAGE_TABLE[type][0]} \`${type}(${listFields(type).join(', ')})\``,
    );
    expect(lines.toSorted()).toEqual(expected.toSorted());
  });

  test('has examples of messages whose hex and JSON encode and decode to each other', () => {
    const examples = findBlocks('Messages', 'json').map(
      (json) => JSON.parse(json) as Record<string, unknown>,
    );
    expect(examples.map(({ type }) => type)).toEqual(['goodbye', 'push']);
    const encoded = examples.map(encodeDescribed);
    expect(findBlocks('Messages', 'hex')).toEqual(encoded.map(formatHex));
    expect(encoded.map(describeMessage)).toEqual(examples);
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

  test('has an example of state hashes that matches the sums in the sample of `compare`', () => {
    const compare: unknown = samples.find(({ message }) => message.type === 'compare')?.message;
    const { blocks } = compare as { blocks: (RangeBlock & { sum: string })[] };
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

  test('has a correct list of limits', () => {
    const matches = page.text.matchAll(/`([A-Z_]+)` (\d+)/g);
    const written = matches.map(([, name = '', value]) => [name, Number(value)] as const);
    expect(Object.fromEntries(written)).toEqual({ ...limits, MAX_KEY_BYTES });
  });

  test('has a correct example of an error', () => {
    expect(() => decodeMessage(Buffer.from('9163', 'hex'))).toThrow('unknown message type 99');
    expect(page.text).toContain('`malformed message: unknown message type 99`');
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
