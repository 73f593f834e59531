import { afterEach, beforeEach, describe, expect, test } from '@jest/globals';
import { Buffer } from 'node:buffer';
import { cpSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { toHex } from '../../src/model/base/bytes.ts';
import { POLICIES } from '../../src/model/policies/policy.ts';
import { HOPS_OFFSET } from '../../src/protocol/frame/layout.ts';
import { Frame } from '../../src/protocol/frame/frame.ts';
import { PROTOCOL_MIN } from '../../src/protocol/limits.ts';
import { MESSAGE_TABLE } from '../../src/protocol/messages.ts';
import { encodeHeader, sealHeader } from '../../src/storage/log/record-codec.ts';
import { readPage } from '../tools/markdown.ts';
import { describeMessage, encodeDescribed } from '../unit/protocol/wire-json.ts';
import {
  CURRENT_FORMATS,
  digestGoldenFiles,
  explainFailure,
  GOLDEN,
  listGolden,
  readJson,
  readReleases,
} from './golden-files.ts';
import { buildMessageSamples, type MessageSample } from './message-samples.ts';
import { describeBackup, type DescribedBackup } from './sample-backup.ts';
import {
  describeRecords,
  listStoredFields,
  openSampleStore,
  readRecords,
  readSampleData,
  SAMPLE_DATA,
} from './sample-store.ts';

const readSamples = (folder: string): MessageSample[] =>
  readJson(join(folder, 'messages.json')) as MessageSample[];

describe('the peer protocol', () => {
  const current = join(GOLDEN, `protocol-${CURRENT_FORMATS.protocol}`);

  test('has a golden sample of every message type', () =>
    explainFailure('protocol', () => {
      const types = new Set(readSamples(current).map(({ message }) => message.type));
      const allTypes = ['push', ...Object.keys(MESSAGE_TABLE)];
      expect(allTypes.filter((type) => !types.has(type))).toEqual([]);
    }));

  test('encodes every sample to its golden bytes', () =>
    explainFailure('protocol', () => {
      const golden = readSamples(current);
      // The values in the examples of the docs may change, but a new field needs a golden sample.
      const goldenFields = new Set(golden.flatMap(({ message }) => listFields(message)));
      const currentFields = buildMessageSamples().flatMap(({ message }) => listFields(message));
      expect(currentFields.filter((field) => !goldenFields.has(field))).toEqual([]);
      const encoded = golden.map(({ message }) => ({ message, hex: toHex(encodeDescribed(message)) }));
      expect(encoded).toEqual(golden);
    }));

  test('decodes the samples of every supported version', () =>
    explainFailure('protocol', () => {
      for (const [version, folder] of listGolden('protocol')) {
        if (version < PROTOCOL_MIN) continue;
        for (const { message, hex } of readSamples(folder)) {
          expect(describeMessage(Buffer.from(hex, 'hex'))).toMatchObject(message);
        }
      }
    }));
});

const listFields = (message: { type: string }): string[] =>
  Object.keys(message).map((field) => `${message.type}.${field}`);

describe('the log', () => {
  const current = join(GOLDEN, `log-${CURRENT_FORMATS.log}`);
  let copy: string;
  beforeEach(() => {
    copy = mkdtempSync(join(tmpdir(), 'rumeur-golden-'));
  });
  afterEach(() => rmSync(copy, { recursive: true, force: true }));

  test('has the golden fields, and decodes to the golden records', () =>
    explainFailure('log', () => {
      expect(listStoredFields()).toEqual(readJson(join(current, 'fields.json')));
      expect(describeRecords(join(current, 'data'))).toEqual(readJson(join(current, 'records.json')));
      expect(Object.keys(SAMPLE_DATA).sort()).toEqual([...POLICIES].sort());
    }));

  test('encodes every record to its golden bytes', () =>
    explainFailure('log', () => {
      for (const { file, bytes, record } of readRecords(join(current, 'data'))) {
        const frames = record.kind === 'change' ? record.frames : [];
        const header = sealHeader(encodeHeader(record), file, record.at, record.flushedLength);
        const encoded = frames.map(
          (frame) => Frame.of(frame.bucket, frame.entries, frame.bytes[HOPS_OFFSET]).bytes,
        );
        expect(toHex(Buffer.concat([header, ...encoded]))).toBe(toHex(bytes));
      }
    }));

  test.each(listGolden('log'))('a peer opens a data directory of format %i', (version, folder) =>
    explainFailure('log', async () => {
      cpSync(join(folder, 'data'), copy, { recursive: true });
      const peer = await openSampleStore(copy);
      try {
        const record = version === 8 ? undefined : SAMPLE_DATA.record;
        expect(await readSampleData(peer)).toEqual({ ...SAMPLE_DATA, record });
      } finally {
        await peer.close();
      }
    }),
  );
});

test('reads a backup of every format, including the current one', () =>
  explainFailure('backup', async () => {
    expect(listGolden('backup').map(([version]) => version)).toContain(CURRENT_FORMATS.backup);
    for (const [version, folder] of listGolden('backup')) {
      const golden = readJson(join(folder, 'content.json')) as DescribedBackup;
      const found = await describeBackup(readFileSync(join(folder, 'sample.backup')));
      if (version === CURRENT_FORMATS.backup) expect(found).toEqual(golden);
      else expect(found).toMatchObject({ ...golden });
    }
  }));

test('every release has golden files, and this build supports the protocol of the latest one', () => {
  const releases = readReleases();
  const versionHeadings = readPage('CHANGELOG.md').text.matchAll(/^## (\d\S*)$/gm);
  const listed = [...versionHeadings].map(([, name = '']) => name);
  expect(listed.toReversed()).toEqual(Object.keys(releases));
  for (const formats of Object.values(releases)) {
    for (const name of ['protocol', 'log', 'backup'] as const) {
      expect(listGolden(name).map(([version]) => version)).toContain(formats[name]);
    }
  }
  const latest = Object.values(releases).at(-1);
  if (latest) expect(PROTOCOL_MIN).toBeLessThanOrEqual(latest.protocol);
});

test.each(Object.entries(readReleases()))(
  'the golden files of release %s are unchanged',
  (version, release) => {
    expect(digestGoldenFiles(version, release)).toBe(release.digest);
  },
);
