import { createHash, randomBytes } from 'node:crypto';
import { setImmediate } from 'node:timers/promises';
import { afterEach, beforeEach, describe, expect, test } from '@jest/globals';

import type { LinkId } from '../../../src/model/base/ids.ts';
import { DIAL_FAILURES } from '../../../src/model/links/dial-failures.ts';
import { CLOSE_REASONS } from '../../../src/net/disconnect-reasons.ts';
import type { Transport, TransportEvents } from '../../../src/net/transport.ts';
import { TransportRecorder } from './transport.recorder.ts';

/**
 * An isolated network of peers. It also provides two addresses without a peer: a closed port and an unrelated
 * server.
 */
export interface TestNetwork {
  open(events: TransportEvents): Promise<{ url: string; transport: Transport }>;
  closedPortUrl(): Promise<string>;
  nonPeerUrl(): Promise<string>;
  /** Stops everything that `open` and `nonPeerUrl` started, including transports. */
  dispose(): Promise<void>;
}

interface TestPeer {
  url: string;
  transport: Transport;
  seen: TransportRecorder;
}

const UNKNOWN_LINK = 999 as LinkId;
const MIB = 1024 * 1024;
const hash = (bytes: Uint8Array): string => createHash('sha256').update(bytes).digest('hex');
const numbered = (n: number): Buffer => Buffer.from(`message ${n}`);
const texts = (messages: readonly Uint8Array[]): string[] =>
  messages.map((bytes) => Buffer.from(bytes).toString());
const getFirstLinkMessages = ({ seen }: TestPeer): Uint8Array[] => seen.links[0]?.messages ?? [];
const waitForMessages = (peer: TestPeer, count: number): Promise<void> =>
  peer.seen.until(() => getFirstLinkMessages(peer).length === count);

/** Checks the `Transport` contract, for any implementation. */
export function transportCompliance(name: string, createNetwork: () => TestNetwork): void {
  describe(`transport compliance: ${name}`, () => {
    let network: TestNetwork;
    let peers: TestPeer[];

    const open = async (): Promise<TestPeer> => {
      const seen = new TransportRecorder();
      const opened = await network.open(seen);
      const peer = { ...opened, seen };
      peers.push(peer);
      return peer;
    };
    /** Opens two peers, and lets `a` dial `b`. The link has the id `ab` at `a`, and `ba` at `b`. */
    const linked = async (): Promise<{ a: TestPeer; b: TestPeer; ab: LinkId; ba: LinkId }> => {
      const a = await open();
      const b = await open();
      a.transport.dial(b.url);
      const outgoing = await a.seen.link();
      const incoming = await b.seen.link();
      return { a, b, ab: outgoing.id, ba: incoming.id };
    };

    beforeEach(() => {
      network = createNetwork();
      peers = [];
    });
    afterEach(async () => {
      await Promise.all(peers.map(({ transport }) => transport.stop()));
      await network.dispose();
      for (const { seen } of peers) {
        expect(seen.violations).toEqual([]);
        expect(seen.links.filter((link) => link.closed === undefined)).toEqual([]);
      }
    });

    test('a dial opens a link on both sides, and only the dialler receives the url', async () => {
      const { a, b } = await linked();
      expect(a.seen.links).toMatchObject([{ direction: 'out', url: b.url, closed: undefined }]);
      expect(b.seen.links).toMatchObject([{ direction: 'in', url: undefined, closed: undefined }]);
      expect(a.seen.links[0]?.remote).toMatch(/./);
      expect(b.seen.links[0]?.remote).toMatch(/./);
    });

    test('messages arrive unchanged in both directions, as Uint8Array', async () => {
      const { a, b, ab, ba } = await linked();
      const bytes = Uint8Array.from({ length: 256 }, (_, i) => i);
      a.transport.send(ab, bytes);
      a.transport.send(ab, bytes.subarray(3, 7));
      b.transport.send(ba, new Uint8Array([0]));
      await waitForMessages(b, 2);
      await waitForMessages(a, 1);
      const received = getFirstLinkMessages(b);
      expect(received.every((message) => message instanceof Uint8Array)).toBe(true);
      expect(received.map((message) => [...message])).toEqual([[...bytes], [3, 4, 5, 6]]);
      expect(getFirstLinkMessages(a).map((message) => [...message])).toEqual([[0]]);
    });

    test('10,000 small messages arrive in order, both ways at once', async () => {
      const { a, b, ab, ba } = await linked();
      const expected: string[] = [];
      for (let i = 0; i < 10_000; i++) {
        a.transport.send(ab, numbered(i));
        b.transport.send(ba, numbered(i));
        expected.push(`message ${i}`);
      }
      await waitForMessages(b, 10_000);
      await waitForMessages(a, 10_000);
      expect(texts(getFirstLinkMessages(b))).toEqual(expected);
      expect(texts(getFirstLinkMessages(a))).toEqual(expected);
    });

    test('several messages of 1 MiB and more arrive whole and in order, between small ones', async () => {
      const { a, b, ab } = await linked();
      const sent = [randomBytes(MIB), numbered(1), randomBytes(5 * MIB), randomBytes(MIB + 1), numbered(2)];
      for (const bytes of sent) a.transport.send(ab, bytes);
      await waitForMessages(b, sent.length);
      expect(getFirstLinkMessages(b).map(hash)).toEqual(sent.map(hash));
    });

    test('received bytes are not overwritten by later messages', async () => {
      const { a, b, ab } = await linked();
      for (let i = 0; i < 100; i++) a.transport.send(ab, numbered(i));
      await waitForMessages(b, 100);
      const first = texts(getFirstLinkMessages(b));
      for (let i = 0; i < 1000; i++) a.transport.send(ab, Buffer.alloc(100, 0xff));
      await waitForMessages(b, 1100);
      const firstAgain = getFirstLinkMessages(b).slice(0, 100);
      expect(texts(firstAgain)).toEqual(first);
    });

    test.each(['dialler', 'listener'])(
      'a link that the %s has paused delivers the remaining messages when it is resumed',
      async (side) => {
        const { a, b, ab, ba } = await linked();
        const dialler = { ...a, link: ab };
        const listener = { ...b, link: ba };
        const pauser = side === 'dialler' ? dialler : listener;
        const sender = side === 'dialler' ? listener : dialler;
        const sent = Array.from({ length: 40 }, () => randomBytes(MIB / 2));
        pauser.transport.pause(pauser.link);
        for (const bytes of sent) sender.transport.send(sender.link, bytes);
        // Send a later message on a second link, which is not paused. If the pause had no effect, the
        // messages on the first link would arrive before this one.
        a.transport.dial(b.url);
        const unpaused = await sender.seen.link(1);
        sender.transport.send(unpaused.id, numbered(1));
        const second = await pauser.seen.link(1);
        await pauser.seen.until(() => second.messages.length === 1);
        const first = await pauser.seen.link();
        expect(first.messages.length).toBeLessThan(2);
        pauser.transport.resume(pauser.link);
        await pauser.seen.until(() => first.messages.length === sent.length);
        expect(first.messages.map(hash)).toEqual(sent.map(hash));
      },
    );

    test('a paused link can be closed, and the transport stopped', async () => {
      const { a, b, ab, ba } = await linked();
      for (let i = 0; i < 100; i++) b.transport.send(ba, Buffer.alloc(10_000, i));
      a.transport.pause(ab);
      a.transport.close(ab, 'enough');
      expect((await a.seen.closedLink()).closed).toBe('enough');
      expect((await b.seen.closedLink()).closed).toBe(CLOSE_REASONS.byPeer);
      a.transport.dial(b.url);
      const secondLink = await a.seen.link(1);
      a.transport.pause(secondLink.id);
      a.transport.resume(UNKNOWN_LINK);
      a.transport.pause(UNKNOWN_LINK);
    });

    test.each(['dialler', 'listener'])(
      'a close by the %s first delivers the messages that were already sent',
      async (side) => {
        const { a, b, ab, ba } = await linked();
        const isDialler = side === 'dialler';
        const closer = isDialler ? a : b;
        const link = isDialler ? ab : ba;
        const receiver = isDialler ? b : a;
        const big = randomBytes(2 * MIB);
        closer.transport.send(link, big);
        for (let i = 0; i < 1000; i++) closer.transport.send(link, numbered(i));
        closer.transport.close(link, 'enough');
        closer.transport.send(link, numbered(-1));
        expect((await closer.seen.closedLink()).closed).toBe('enough');
        const far = await receiver.seen.closedLink();
        expect(far.closed).toBe(CLOSE_REASONS.byPeer);
        expect(far.messages).toHaveLength(1001);
        expect(hash(far.messages[0] ?? new Uint8Array())).toBe(hash(big));
        expect(texts(far.messages.slice(1))).toEqual(Array.from({ length: 1000 }, (_, i) => `message ${i}`));
      },
    );

    test('a close during two-way traffic ends both sides, and the closing side receives nothing afterwards', async () => {
      const { a, b, ab, ba } = await linked();
      b.seen.onMessage = () => {
        for (let i = 0; i < 100; i++) b.transport.send(ba, Buffer.alloc(10_000, i));
      };
      a.transport.send(ab, numbered(1));
      await a.seen.until(() => getFirstLinkMessages(a).length !== 0);
      a.transport.send(ab, numbered(2));
      a.transport.close(ab, 'enough');
      const receivedCount = getFirstLinkMessages(a).length;
      expect((await a.seen.closedLink()).messages).toHaveLength(receivedCount);
      const linkAtB = await b.seen.closedLink();
      expect(texts(linkAtB.messages)).toEqual(['message 1', 'message 2']);
    });

    test('if both sides close at once, each side reports its own close reason', async () => {
      const { a, b, ab, ba } = await linked();
      a.transport.close(ab, 'a has enough');
      b.transport.close(ba, 'b has enough');
      expect((await a.seen.closedLink()).closed).toBe('a has enough');
      expect((await b.seen.closedLink()).closed).toBe('b has enough');
    });

    test('closing twice, and sending or closing on a closed or unknown link, does nothing', async () => {
      const { a, b, ab } = await linked();
      a.transport.close(ab, 'first');
      a.transport.close(ab, 'second');
      expect((await a.seen.closedLink()).closed).toBe('first');
      await b.seen.closedLink();
      a.transport.send(ab, numbered(1));
      a.transport.close(ab, 'third');
      a.transport.send(UNKNOWN_LINK, numbered(1));
      a.transport.close(UNKNOWN_LINK, 'never was');
      await setImmediate();
      expect(a.seen.links).toHaveLength(1);
    });

    test('a link may be closed from its own `opened` callback', async () => {
      const a = await open();
      const b = await open();
      a.seen.onOpened = (id) => {
        a.transport.send(id, numbered(1));
        a.transport.close(id, 'changed my mind');
      };
      a.transport.dial(b.url);
      expect((await a.seen.closedLink()).closed).toBe('changed my mind');
      const linkAtB = await b.seen.closedLink();
      expect(texts(linkAtB.messages)).toEqual(['message 1']);
    });

    test('a message sent from the `opened` callback arrives first', async () => {
      const a = await open();
      const b = await open();
      b.seen.onOpened = (id) => b.transport.send(id, numbered(1));
      a.transport.dial(b.url);
      await waitForMessages(a, 1);
      expect(texts(getFirstLinkMessages(a))).toEqual(['message 1']);
    });

    test('a dial to a closed port is refused', async () => {
      const a = await open();
      const url = await network.closedPortUrl();
      a.transport.dial(url);
      expect(a.seen.failures).toEqual([]);
      await a.seen.until(() => a.seen.failures.length > 0);
      expect(a.seen.failures).toEqual([{ url, reason: DIAL_FAILURES.refused }]);
      expect(a.seen.links).toEqual([]);
    });

    test('a dial to a server that is not a peer reports that reason', async () => {
      const a = await open();
      const url = await network.nonPeerUrl();
      a.transport.dial(url);
      await a.seen.until(() => a.seen.failures.length > 0);
      expect(a.seen.failures).toEqual([{ url, reason: DIAL_FAILURES.notAPeer }]);
      expect(a.seen.links).toEqual([]);
    });

    test('concurrent dials of a url share one attempt, and a later dial starts a new one', async () => {
      const a = await open();
      const b = await open();
      a.transport.dial(b.url);
      a.transport.dial(b.url);
      const link = await a.seen.link();
      a.transport.dial(b.url);
      a.transport.dial(b.url);
      await a.seen.link(1);
      await b.seen.link(1);
      a.transport.close(link.id, 'enough');
      await a.seen.closedLink();
      await b.seen.until(() => b.seen.links.some(({ closed }) => closed !== undefined));
      expect(a.seen.links.length).toBe(2);
      expect(b.seen.links.length).toBe(2);
      expect(a.seen.failures.length).toBe(0);
      expect(a.seen.links[1]?.closed).toBeUndefined();

      const closedUrl = await network.closedPortUrl();
      a.transport.dial(closedUrl);
      a.transport.dial(closedUrl);
      await a.seen.until(() => a.seen.failures.length === 1);
      a.transport.dial(closedUrl);
      await a.seen.until(() => a.seen.failures.length === 2);
    });

    test('a peer may dial itself, and sees both ends', async () => {
      const a = await open();
      a.transport.dial(a.url);
      await a.seen.link(1);
      const out = a.seen.links.find(({ direction }) => direction === 'out');
      const incoming = a.seen.links.find(({ direction }) => direction === 'in');
      a.transport.send(out?.id as LinkId, numbered(1));
      await a.seen.until(() => incoming?.messages.length === 1);
      expect(out?.id).not.toBe(incoming?.id);
    });

    test('stop() closes open links, delivers sent messages, cancels dials, and reports nothing afterwards', async () => {
      const { a, b, ab } = await linked();
      const c = await open();
      c.transport.dial(a.url);
      await a.seen.link(1);
      for (let i = 0; i < 100; i++) a.transport.send(ab, numbered(i));
      const unfinished = await network.closedPortUrl();
      a.transport.dial(unfinished);
      await a.transport.stop();
      expect(a.seen.links.map(({ closed }) => closed)).toEqual([
        CLOSE_REASONS.stopped,
        CLOSE_REASONS.stopped,
      ]);
      expect(a.seen.failures).toEqual([{ url: unfinished, reason: DIAL_FAILURES.stopped }]);
      expect((await b.seen.closedLink()).messages).toHaveLength(100);
      expect((await c.seen.closedLink()).closed).toBe(CLOSE_REASONS.byPeer);

      b.transport.dial(a.url);
      await b.seen.until(() => b.seen.failures.length === 1);
      expect(a.seen.links).toHaveLength(2);
      await a.transport.stop();
    });

    test('a dial after stop fails', async () => {
      const a = await open();
      const b = await open();
      await a.transport.stop();
      a.transport.dial(b.url);
      await a.seen.until(() => a.seen.failures.length === 1);
      expect(a.seen.failures).toEqual([{ url: b.url, reason: DIAL_FAILURES.stopped }]);
      expect(b.seen.links).toEqual([]);
    });
  });
}
