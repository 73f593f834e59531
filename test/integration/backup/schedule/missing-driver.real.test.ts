import { expect, jest, test } from '@jest/globals';
import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { PeerFixture } from '../../../tools/peer-fixture.ts';

jest.unstable_mockModule('@aws-sdk/client-s3', () => {
  throw new Error('not installed');
});

test('a missing S3 driver fails the start, before the peer creates a file', async () => {
  await using fixture = new PeerFixture();
  const { folder } = fixture;
  const opening = fixture.openWith({ dataDir: join(folder, 'data'), backup: { to: 's3://backups' } });
  await expect(opening).rejects.toMatchObject({
    code: 'CONFIG_INVALID',
    hint: expect.stringContaining('npm install @aws-sdk/client-s3'),
  });
  expect(readdirSync(folder)).toEqual([]);
});
