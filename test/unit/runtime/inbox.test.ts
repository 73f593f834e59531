import { describe, expect, test } from '@jest/globals';
import type { BucketName, LinkId } from '../../../src/model/base/ids.ts';
import { Inbox } from '../../../src/runtime/inbox.ts';
import type { ReplicaInput } from '../../../src/replica/core/inputs-and-effects.ts';

const FIRST = 1 as LinkId;
const SECOND = 2 as LinkId;
const MB = 2 ** 20;
const bucket = 'default' as BucketName;
const NO_BACKPRESSURE = { pause: (): void => undefined, resume: (): void => undefined };

function drain(inbox: Inbox): ReplicaInput[] {
  const inputs: ReplicaInput[] = [];
  for (let input = inbox.take(); input; input = inbox.take()) inputs.push(input);
  return inputs;
}

describe('Inbox', () => {
  test('splits small patches into turns, because each may rewrite a large value', () => {
    const inbox = new Inbox(NO_BACKPRESSURE);
    for (let i = 0; i < 640; i++) inbox.write({ bucket, ops: [{ key: 'k', patch: [], maxBytes: MB }] }, 1);
    expect(inbox.length).toBe(10);
  });

  test('returns inputs in order, and merges consecutive inputs of the same kind', () => {
    const inbox = new Inbox(NO_BACKPRESSURE);
    const write = (n: number) => ({ bucket, ops: [{ key: `k${n}`, value: null }] });
    const writeBytes = 2;
    const writeStartsGroup = (n: number): boolean => inbox.write(write(n), writeBytes);
    expect(writeStartsGroup(1)).toBe(true);
    expect(writeStartsGroup(2)).toBe(false);
    for (const link of [FIRST, SECOND, FIRST]) inbox.received({ link, bytes: new Uint8Array(10) });
    inbox.add({ kind: 'wake' });
    expect(writeStartsGroup(3)).toBe(true);
    expect(inbox.length).toBe(4);
    expect(drain(inbox)).toEqual([
      { kind: 'writes', writes: [write(1), write(2)] },
      {
        kind: 'received',
        messages: [FIRST, SECOND, FIRST].map((link) => ({ link, bytes: new Uint8Array(10) })),
      },
      { kind: 'wake' },
      { kind: 'writes', writes: [write(3)] },
    ]);
    expect(inbox.length).toBe(0);
  });

  test('limits a turn to about 64 KiB of messages', () => {
    const inbox = new Inbox(NO_BACKPRESSURE);
    for (let i = 0; i < 20; i++) inbox.received({ link: FIRST, bytes: new Uint8Array(MB / 80) });
    const turns = drain(inbox).map((input) => (input.kind === 'received' ? input.messages.length : 0));
    expect(turns).toEqual([5, 5, 5, 5]);
  });

  test('limits a turn to about 512 KiB of writes or 2,000 ops', () => {
    const inbox = new Inbox(NO_BACKPRESSURE);
    const write = (count: number, size: number): boolean => {
      const ops = Array.from({ length: count }, () => ({ key: 'k', value: '1'.repeat(size) }));
      return inbox.write({ bucket, ops }, count * (size + 1));
    };
    for (let i = 0; i < 20; i++) write(1, MB / 10);
    for (let i = 0; i < 20; i++) write(500, 2);
    const turns = drain(inbox).map((input) => (input.kind === 'writes' ? input.writes.length : 0));
    // Five large writes reach the byte limit, and four writes of 500 ops reach the op limit.
    expect(turns).toEqual([5, 5, 5, 5, 4, 4, 4, 4, 4]);
  });

  test('pauses only the link that reaches its limit, and resumes that link at half the limit', () => {
    const flow: [what: string, link: LinkId, waiting: number][] = [];
    // How many messages of the first link's burst are in the inbox. Each pause and resume records it.
    let waiting = 0;
    const inbox = new Inbox({
      pause: (link) => void flow.push(['pause', link, waiting]),
      resume: (link) => void flow.push(['resume', link, waiting]),
    });
    const receive = (link: LinkId): void => inbox.received({ link, bytes: new Uint8Array(MB) });
    for (let i = 0; i < 100; i++) {
      receive(FIRST);
      drain(inbox);
    }
    receive(SECOND);
    for (let i = 0; i < 20; i++) {
      waiting++;
      receive(FIRST);
    }
    expect(flow).toEqual([['pause', FIRST, 16]]);
    for (let input = inbox.take(); input; input = inbox.take()) {
      if (input.kind !== 'received') continue;
      const takenFromFirst = input.messages.filter(({ link }) => link === FIRST);
      waiting -= takenFromFirst.length;
    }
    expect(flow.slice(1)).toEqual([['resume', FIRST, 8]]);
    expect(waiting).toBe(0);
  });

  test('adds a fixed cost to short messages, for both the turn limit and the link limit', () => {
    const flow: string[] = [];
    const inbox = new Inbox({ pause: () => flow.push('pause'), resume: () => flow.push('resume') });
    let kept = 0;
    while (kept < 1e6 && flow.length === 0) {
      inbox.received({ link: FIRST, bytes: new Uint8Array(8) });
      kept++;
    }
    expect(kept).toBeLessThan(100_000);
    const turns = drain(inbox).map((input) => (input.kind === 'received' ? input.messages.length : 0));
    expect(turns.reduce((sum, count) => sum + count)).toBe(kept);
    expect(Math.max(...turns)).toBeLessThan(2_000);
    expect(flow).toEqual(['pause', 'resume']);
  });

  test('interleaves other links with a flooding link, and reports its closure only after its messages', () => {
    const inbox = new Inbox(NO_BACKPRESSURE);
    for (let i = 0; i < 50_000; i++) {
      const bytes = Buffer.alloc(2);
      bytes.writeUInt16BE(i);
      inbox.received({ link: FIRST, bytes });
    }
    inbox.add({ kind: 'linkClosed', link: FIRST, reason: 'lost' });
    inbox.received({ link: SECOND, bytes: new Uint8Array(1) });
    inbox.add({ kind: 'linkClosed', link: SECOND, reason: 'lost' });
    const inputs = drain(inbox);
    const closed = inputs.flatMap((input) => (input.kind === 'linkClosed' ? [input.link] : []));
    expect(closed).toEqual([SECOND, FIRST]);
    const messages = inputs.flatMap((input) => (input.kind === 'received' ? input.messages : []));
    expect(messages.findIndex(({ link }) => link === SECOND)).toBeLessThan(3_000);
    const order = messages
      .filter(({ link }) => link === FIRST)
      .map(({ bytes }) => Buffer.from(bytes).readUInt16BE());
    expect(order).toEqual(Array.from({ length: 50_000 }, (_, i) => i));
    expect(inbox.length).toBe(0);
  });
});

describe('a burst of publishes', () => {
  const publishes = Array.from({ length: 5000 }, (_, request) => ({ request, topic: 'news', message: '1' }));
  const listMessages = (inputs: ReplicaInput[]) =>
    inputs.flatMap((input) => (input.kind === 'publish' ? input.messages : []));

  test('keeps its order, and lets a received heartbeat pass', () => {
    const inbox = new Inbox(NO_BACKPRESSURE);
    for (const publish of publishes) inbox.publish(publish);
    inbox.received({ link: FIRST, bytes: new Uint8Array(10) });
    const inputs = drain(inbox);
    const earlier = inputs.slice(
      0,
      inputs.findIndex(({ kind }) => kind === 'received'),
    );
    expect(listMessages(earlier).length).toBeLessThanOrEqual(100);
    expect(listMessages(inputs)).toEqual(publishes);
  });

  test.each([
    ['short messages share a turn', 1, 1],
    ['each large message takes a turn', 2 ** 20, 10],
  ])('%s', (_name, length, turns) => {
    const inbox = new Inbox(NO_BACKPRESSURE);
    const message = '1'.repeat(length);
    for (let request = 0; request < 10; request++) inbox.publish({ request, topic: 'news', message });
    expect(drain(inbox)).toHaveLength(turns);
  });

  test('is sent before the peer leaves', () => {
    const inbox = new Inbox(NO_BACKPRESSURE);
    for (const publish of publishes) inbox.publish(publish);
    inbox.add({ kind: 'leave' });
    const inputs = drain(inbox);
    expect(inputs.pop()).toEqual({ kind: 'leave' });
    expect(listMessages(inputs)).toEqual(publishes);
  });
});
