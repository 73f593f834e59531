import { afterAll, expect, test } from '@jest/globals';
import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Peer } from '../../../src/index.ts';
import { newId } from '../../../src/runtime/new-id.ts';
import { MemoryFileSystem } from '../../../src/storage/log/memory-file-system.ts';
import { encodeHeader, RecordReader, sealHeader } from '../../../src/storage/log/record-codec.ts';
import { segmentFileName } from '../../../src/storage/log/segment-frame-source.ts';
import { openMemory } from '../../../src/storage/open-store.ts';

const SEGMENT = segmentFileName(1);
const dataDir = mkdtempSync(join(tmpdir(), 'rumeur-format-'));
afterAll(() => rmSync(dataDir, { recursive: true }));

async function buildSegment(format: number): Promise<Buffer> {
  const fs = new MemoryFileSystem();
  const readable = await openMemory(newId, fs);
  const store = await readable.begin();
  await store.close();
  const checkpoint = new RecordReader(fs, SEGMENT).read(0, 'headers');
  if (checkpoint?.kind !== 'checkpoint') throw new Error('the log has no checkpoint record');
  const header = encodeHeader({ kind: 'checkpoint', metadata: { ...checkpoint.metadata, format } });
  return Buffer.from(sealHeader(header, SEGMENT, 0, 0));
}

test.each(['off', 'required'] as const)(
  'a peer with security %s refuses a data directory of another format, and changes nothing',
  async (mode) => {
    const segment = await buildSegment(1);
    writeFileSync(join(dataDir, SEGMENT), segment);
    // eslint-disable-next-line no-restricted-properties -- opening is the subject
    const opening = Peer.open({ port: 0, dataDir, security: { mode }, log: { level: 'silent' } });
    await expect(opening).rejects.toMatchObject({
      code: 'CONFIG_INVALID',
      message: expect.stringContaining('has format 1'),
    });
    // On macOS, the directory lock is a file that stays.
    const names = readdirSync(dataDir).filter((name) => process.platform !== 'darwin' || name !== 'lock');
    expect(names).toEqual([SEGMENT]);
    expect(readFileSync(join(dataDir, SEGMENT))).toEqual(segment);
  },
);
