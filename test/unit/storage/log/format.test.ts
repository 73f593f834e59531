import { expect, test } from '@jest/globals';
import { newId } from '../../../../src/runtime/new-id.js';
import { MemoryPort } from '../../../../src/storage/log/memory-file-system.js';
import { encodeHeader, RecordReader, seal } from '../../../../src/storage/log/record.js';
import { logName } from '../../../../src/storage/log/segments.js';
import { openMemory } from '../../../../src/storage/open.js';

test('a log in an older format is refused by name', async () => {
  const [current, old] = [new MemoryPort(), new MemoryPort()];
  await (await (await openMemory(newId, current)).begin()).close();
  const name = logName(1);
  const head = new RecordReader(current, name).read(0, false);
  if (head?.kind !== 'head') throw new Error('the log has no head');
  const bytes = seal(encodeHeader({ kind: 'head', note: { ...head.note, format: 1 } }), name, 0, 0);
  old.create(name);
  await new Promise((done) => old.append(name, [bytes], done));

  await expect(openMemory(newId, old)).rejects.toMatchObject({
    code: 'CONFIG_INVALID',
    message: expect.stringContaining('has format 1'),
  });
});
