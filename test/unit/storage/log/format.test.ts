import { expect, test } from '@jest/globals';
import { newId } from '../../../../src/runtime/new-id.js';
import { MemoryFileSystem } from '../../../../src/storage/log/memory-file-system.js';
import { encodeHeader, RecordReader, sealHeader } from '../../../../src/storage/log/record-codec.js';
import { segmentFileName } from '../../../../src/storage/log/segment-frame-source.js';
import { openMemory } from '../../../../src/storage/open-store.js';

test('rejects a log in an older format, and names that format', async () => {
  const current = new MemoryFileSystem();
  const old = new MemoryFileSystem();
  const readable = await openMemory(newId, current);
  const store = await readable.begin();
  await store.close();
  const name = segmentFileName(1);
  const checkpoint = new RecordReader(current, name).read(0, 'headers');
  if (checkpoint?.kind !== 'checkpoint') throw new Error('the log has no checkpoint record');
  const oldHeader = encodeHeader({ kind: 'checkpoint', metadata: { ...checkpoint.metadata, format: 1 } });
  const bytes = sealHeader(oldHeader, name, 0, 0);
  old.create(name);
  await new Promise((done) => old.append(name, [bytes], done));

  await expect(openMemory(newId, old)).rejects.toMatchObject({
    code: 'CONFIG_INVALID',
    message: expect.stringContaining('has format 1'),
  });
});
