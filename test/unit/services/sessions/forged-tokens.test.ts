import { expect, jest, test } from '@jest/globals';
import type { Database } from '../../../../src/contract/database.ts';
import { sessionFromCookie } from '../../../../src/client/sessions/session-cookie.ts';
import { RumeurError } from '../../../../src/model/base/errors.ts';
import { DEFAULT_BUCKET, type WriterId } from '../../../../src/model/base/ids.ts';
import { formatSession, parseSession } from '../../../../src/model/base/session-token.ts';
import { TableRegistry } from '../../../../src/model/base/table-registry.ts';
import { VersionVector } from '../../../../src/model/vector/version-vector.ts';
import { findOperation } from '../../../../src/services/dispatcher.ts';
import {
  type SessionDependencies,
  SessionService,
} from '../../../../src/services/sessions/session-service.ts';
import { WaitingCalls } from '../../../../src/services/waiting-calls.ts';

const LOCAL_COMMIT = { bucket: DEFAULT_BUCKET, from: undefined, changes: [] };

const listWriters = (count: number): WriterId[] =>
  Array.from({ length: count }, (_, i) => String(i).padStart(21, '0') as WriterId);

function forge(writers: readonly WriterId[]): string {
  const rows = writers.map((writerId) => ({
    bucket: 'b',
    writerId,
    seqs: [1, 1],
    time: Date.now(),
    isWrite: false,
  }));
  return formatSession({ cluster: '' }, rows);
}

test('a commit does not compare the whole token of each waiting call again', async () => {
  const writers = listWriters(500);
  const vector = new VersionVector();
  for (const writerId of writers.slice(0, -1)) vector.add(writerId, 1, 1);
  const engine = {
    now: () => Date.now(),
    bucket: () => ({ name: 'b', vector }),
    placement: { getCopyState: () => 'serving' },
    inspector: { members: () => [], listMemberRecords: () => [] },
    closedError: new RumeurError('CLOSED', 'closed'),
  };
  const dependencies = {
    engine,
    catchUp: { isPending: false },
    waitingCalls: new WaitingCalls(),
    tables: new TableRegistry(),
    clusterName: 'c',
  };
  const service = new SessionService(dependencies as unknown as SessionDependencies);
  const options = { bucket: 'b', session: forge(writers) };
  const waiting = service.run(findOperation('watch'), { auth: {} }, [], options, () => ({ value: null }));
  const get = jest.spyOn(vector, 'get');
  service.onChanges(LOCAL_COMMIT);
  await Promise.resolve();
  const comparedRows = get.mock.calls.length;
  vector.add(writers.at(-1) as WriterId, 1, 1);
  service.onChanges(LOCAL_COMMIT);
  await waiting;
  expect(comparedRows).toBeLessThanOrEqual(1);
});

test('a cookie that is longer than any issued token is rejected', () => {
  const db = { session: (token: string) => ({ parsed: parseSession(token), sessionToken: () => token }) };
  const response = { writeHead: jest.fn(), removeHeader: jest.fn(), appendHeader: jest.fn() };
  const read = (count: number): unknown => {
    const forged = forge(listWriters(count));
    const headers = { cookie: `rumeur-session=${forged}` };
    return sessionFromCookie(db as unknown as Database, { headers }, response);
  };
  expect(() => read(50)).not.toThrow();
  expect(() => read(500)).toThrow(expect.objectContaining({ code: 'SESSION_INVALID' }));
});
