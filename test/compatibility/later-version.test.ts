/** What this build does with the additions that a later version may send. */
import { expect, test } from '@jest/globals';
import { Buffer } from 'node:buffer';
import { decodeMessage } from '../../src/protocol/codec.ts';
import type { Field } from '../../src/protocol/codec/fields.ts';
import { packList } from '../../src/protocol/codec/msgpack.ts';
import { MESSAGE_TABLE, type PackedMessage } from '../../src/protocol/messages.ts';
import { parseResponse } from '../../src/services/diagnostics/response-collector.ts';
import { describeMessage, encodeDescribed } from '../unit/protocol/wire-json.ts';
import { buildMessageSamples } from './message-samples.ts';

test('ignores a field after the last one of any message, even if optional fields are absent', () => {
  for (const { hex } of buildMessageSamples()) {
    const bytes = Buffer.from(hex, 'hex');
    const message = decodeMessage(bytes);
    if (message.type === 'push') continue;
    const [number, fields] = MESSAGE_TABLE[message.type];
    const list: unknown[] = [number];
    (fields as Field<PackedMessage>).write(message, list);
    const extended = packList([...list, 'added']);
    expect(describeMessage(extended)).toEqual(describeMessage(bytes));
  }
});

test('reads an unknown error code from a leader as INTERNAL', () => {
  const response = { error: { code: 'ADDED', message: 'why' }, added: 1 };
  const bytes = encodeDescribed({ type: 'forwardResult', bucket: 'b', request: 1, upTo: 1, response });
  expect(decodeMessage(bytes)).toMatchObject({ response: { error: { code: 'INTERNAL', message: 'why' } } });
});

test('accepts a status reply with unknown fields and an unknown error code', () => {
  const id = 'a'.repeat(21);
  const leader = { id, name: 'a', url: null, added: 1 };
  const voters = [{ ...leader, linked: true, state: 'up' }];
  const leadership = {
    role: 'leader',
    term: 1,
    leader,
    voters,
    failureTolerance: 0,
    commitIndex: 1,
    uncommitted: 0,
  };
  const buckets = { b: { policy: 'leader', keys: 0, hash: null, leadership, added: 1 } };
  const failure = { code: 'ADDED', message: 'why' };
  const status = { version: '9', uptimeMs: 1, failure, buckets, links: [], writes: [], added: 1 };
  const summary = {
    id,
    name: 'a',
    url: '',
    cluster: 'c',
    clock: 1,
    status,
    unreachable: [],
    vectors: {},
    arrivals: [],
  };
  const response = parseResponse(JSON.parse(JSON.stringify(summary)), 0, 10);
  expect(response?.status.failure).toEqual({ code: 'INTERNAL', message: 'why' });
  expect(JSON.stringify(response)).not.toContain('added');
});
