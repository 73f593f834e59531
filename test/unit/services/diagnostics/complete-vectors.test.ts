import { expect, test } from '@jest/globals';
import { toHex } from '../../../../src/model/base/bytes.js';
import type { VersionVector } from '../../../../src/model/vector/version-vector.js';
import { completeVectors } from '../../../../src/services/diagnostics/complete-vectors.js';
import type { PeerResponse } from '../../../../src/services/diagnostics/response-collector.js';
import { buildPastVector } from '../../../tools/build-past-vector.js';

const buildResponse = (vector: VersionVector): PeerResponse =>
  ({ id: 'peer', writerId: 'first', vectors: new Map([['b', vector]]) }) as unknown as PeerResponse;

const WHOLE = buildPastVector(20);
const SHORTENED = {
  ...buildResponse(buildPastVector(2)),
  shortened: new Map([['b', { writes: 20, hash: toHex(WHOLE.hash()) }]]),
};

async function complete(local: VersionVector, page?: PeerResponse): Promise<string | undefined> {
  const [, remote] = await completeVectors([buildResponse(local), SHORTENED], () => Promise.resolve(page));
  return remote?.vectors.get('b')?.toText();
}

test('needs no request if only the listed rows differ', async () => {
  const local = WHOLE.minus(buildPastVector(2));
  expect(await complete(local)).toBe(WHOLE.toText());
});

test('fetches the vector if an omitted row differs', async () => {
  expect(await complete(buildPastVector(19), buildResponse(WHOLE))).toBe(WHOLE.toText());
});

test.each([
  ['does not respond', undefined],
  ['shortens the vector again', SHORTENED],
  ['has crashed since', { ...buildResponse(WHOLE), writerId: 'second' }],
])('omits a peer that %s', async (_, page) => {
  expect(await complete(buildPastVector(19), page)).toBeUndefined();
});
