import { describe, expect, test } from '@jest/globals';
import { parseConfig } from '../../../src/config/config.ts';
import { parseAddedPeer, parseDnsEntry } from '../../../src/config/dns-peers.ts';
import { EnvironmentOverrides } from '../../../src/config/environment.ts';
import type { PeerSessionId } from '../../../src/model/base/ids.ts';
import { Random } from '../../../src/model/base/random.ts';
import type { Quorum } from '../../../src/model/quorum.ts';
import { AddressBook } from '../../../src/protocol/address-book.ts';
import { applySearchList } from '../../../src/net/resolve-dns-peers.ts';
import { id, listNeighbours, peerId, TestReplica } from '../../unit/replica/builders.ts';

const ONE = 'http://10.0.0.1:1';
const TWO = 'http://10.0.0.2:1';

/** Writes a key, and returns the outcome of waiting for its acks. */
function confirmWrite(subject: TestReplica, wanted: Quorum): unknown {
  subject.write(['key', 'value']);
  const { name: bucket, vector } = subject.bucket;
  const dots = vector.clone();
  subject.handle({ kind: 'confirm', request: 1, bucket, dots, wanted, withinMs: 1000 });
  subject.advance(2000);
  expect(subject.replies).toHaveLength(1);
  return subject.replies.pop()?.outcome;
}

describe('DNS entries in the config', () => {
  test('are distinguished from a host called dns, also in PEERS', () => {
    const variables = { PORT: '1', PEERS: 'dns:Db.default.svc:3001, dns+srv:_rumeur._tcp.db, dns:3001' };
    const overrides = new EnvironmentOverrides(variables, { isOnlySource: true });
    const config = parseConfig({}, 'the config', undefined, overrides);
    expect(config.peers.map((address) => parseDnsEntry(address) ?? address)).toEqual([
      { entry: 'dns:db.default.svc:3001', host: 'db.default.svc', port: 3001 },
      { entry: 'dns+srv:_rumeur._tcp.db', host: '_rumeur._tcp.db', port: undefined },
      'http://dns:3001',
    ]);
  });

  test.each(['dns:db', 'dns:db:0', 'dns://db:1', 'dns+srv:db:1'])('reject %s', (entry) => {
    expect(() => parseConfig({ port: 1, peers: [entry] })).toThrow(/expected "dns:name:port" or/);
  });

  test('delay the bootstrap of a leader bucket until DNS has answered', () => {
    const subject = new TestReplica({ usesDns: true, buckets: { default: { policy: 'leader', voters: 1 } } });
    subject.advance(1000);
    expect(subject.logEvents).not.toContain('bootstrapped');
    subject.handle({ kind: 'resolved', urls: ['http://subject:1'] });
    subject.advance(1000);
    expect(subject.logEvents).toContain('bootstrapped');
  });

  test.each(['majority', 'all'] as const)('count for the quorum %s while DNS lists no address', (wanted) => {
    const subject = new TestReplica({ usesDns: true, durable: true });
    expect(confirmWrite(subject, wanted)).toMatchObject({ isReached: false });
    subject.handle({ kind: 'resolved', urls: [ONE] });
    expect(confirmWrite(subject, wanted)).toMatchObject({ isReached: false });
    subject.handle({ kind: 'resolved', urls: [] });
    expect(confirmWrite(subject, wanted)).toMatchObject({ isReached: false });
    subject.handle({ kind: 'resolved', urls: ['http://subject:1'] });
    expect(confirmWrite(subject, wanted)).toMatchObject({ isReached: true });
  });

  test('are refused by addPeer', () => {
    expect(() => parseAddedPeer('dns:db:1')).toThrow(/not a dns: entry/);
  });
});

test.each([
  ['db.ns', 'search a.local b.local # c\noptions ndots:5', ['db.ns.a.local', 'db.ns.b.local', 'db.ns']],
  ['db.ns', 'search old\ndomain a.local', ['db.ns', 'db.ns.a.local']],
  ['db', 'search a.local .', ['db.a.local', 'db']],
  ['db.', 'search a.local', ['db.']],
  ['db', '', ['db']],
])('the search list expands %s with %j', (host, resolvConf, names) => {
  expect(applySearchList(host, resolvConf)).toEqual(names);
});

describe('the addresses from DNS', () => {
  const listUrls = ({ replica }: TestReplica): string[] =>
    [...replica.core.addresses.active()].map(({ record }) => record.url);

  function linkAtOne(): { subject: TestReplica; link: ReturnType<TestReplica['connect']> } {
    const subject = new TestReplica({ usesDns: true });
    subject.handle({ kind: 'resolved', urls: [ONE] });
    const link = subject.connect('A', { direction: 'out', url: ONE, hello: { url: null } });
    return { subject, link };
  }

  test('are forgotten when they leave DNS, but not while a link uses them', () => {
    const { subject, link } = linkAtOne();
    subject.handle({ kind: 'resolved', urls: [TWO] });
    expect(listUrls(subject)).toEqual([ONE, TWO]);
    expect(subject.closes).toEqual([]);
    subject.handle({ kind: 'linkClosed', link, reason: 'reset' });
    for (let i = 0; i < 3; i++) subject.handle({ kind: 'dialFailed', url: ONE, reason: 'refused' });
    subject.handle({ kind: 'resolved', urls: [] });
    expect(listUrls(subject)).toEqual([]);
  });

  test('do not pile up while a peer keeps moving', () => {
    const subject = new TestReplica({ usesDns: true });
    for (let i = 1; i <= 20; i++) {
      const url = `http://10.0.1.${i}:1`;
      const link = subject.connect('A', { hello: { url } });
      subject.handle({ kind: 'resolved', urls: [] });
      expect(listUrls(subject)).toEqual([url]);
      subject.handle({ kind: 'linkClosed', link, reason: 'reset' });
    }
  });

  test('are dialled again when their peer has restarted elsewhere', () => {
    const { subject, link } = linkAtOne();
    subject.handle({ kind: 'resolved', urls: [ONE] });
    expect(subject.dials).toEqual([ONE]);
    subject.handle({ kind: 'linkClosed', link, reason: 'reset' });
    subject.connect('A', { hello: { url: null, session: id('s') as PeerSessionId } });
    subject.handle({ kind: 'resolved', urls: [ONE] });
    subject.advance(1000);
    expect(subject.dials).toEqual([ONE, ONE]);
    subject.connect('B', { direction: 'out', url: ONE, hello: { url: null } });
    expect(listNeighbours(subject)).toHaveLength(2);
  });

  test('do not stay blocked after the removed peer has left them', () => {
    const { subject } = linkAtOne();
    subject.handle({ kind: 'removePeer', request: 1, target: peerId('A') });
    subject.handle({ kind: 'resolved', urls: [] });
    const { addresses } = subject.replica.core;
    expect(addresses.isRemoved(ONE, peerId('B'))).toBe(false);
    expect(addresses.isRemoved(TWO, peerId('A'))).toBe(true);
  });

  test('survive a restart only if the config still has a DNS entry', () => {
    const subject = new TestReplica({ usesDns: true });
    const { persist } = subject.handle({ kind: 'resolved', urls: [ONE] });
    const stored = persist?.addresses ?? [];
    const reopen = ({ usesDns }: { usesDns: boolean }): AddressBook =>
      new AddressBook(
        [],
        stored,
        { ownUrl: null, capacity: 8, backoffMs: [1, 1], usesDns },
        new Random([1, 2, 3, 4]),
      );
    expect(reopen({ usesDns: true }).size).toBe(1);
    expect(reopen({ usesDns: false }).size).toBe(0);
  });
});
