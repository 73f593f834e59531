import { expect, test } from '@jest/globals';
import {
  type BucketName,
  CATALOG_BUCKET,
  type LinkId,
  type PeerId,
  type PeerSessionId,
  SYSTEM_BUCKETS,
  WRITERS_BUCKET,
} from '../../../../src/model/base/ids.js';
import { sealEntry } from '../../../../src/model/entry.js';
import { toStoredName } from '../../../../src/model/placement/stored-names.js';
import type { TrustStore } from '../../../../src/model/security/trust-store.js';
import { toVersionRef } from '../../../../src/model/renewals-and-invalidations.js';
import { createStamp } from '../../../../src/model/timestamp.js';
import { Frame } from '../../../../src/protocol/frame/frame.js';
import { isEvicted, type MemberRecord } from '../../../../src/protocol/member-records.js';
import type { Hello } from '../../../../src/protocol/messages.js';
import { MAX_OWN_SEQ } from '../../../../src/replica/core/own-writer-id.js';
import { createEmptyRecord, MAX_KEPT_MEMBERS } from '../../../../src/replica/membership/member-table.js';
import { createTrustStore } from '../../../simulation/security/handshake.js';
import {
  BUCKET,
  buildDigest,
  buildHello,
  EPOCH,
  id,
  op,
  peerId,
  request,
  takeGoodbyeCodes,
  TestReplica,
  vector,
} from '../../../unit/replica/builders.js';

/** An admin that holds the orders of two shops. The test plays the shops L and P, and the admin H. */
class HeadOffice {
  readonly trust = createTrustStore('subject');
  readonly keys = new Map<string, TrustStore>();
  readonly subject: TestReplica;
  readonly lyon: BucketName;
  readonly paris: BucketName;
  #lastLink = 0;

  constructor() {
    const lww = { policy: 'lww' } as const;
    this.admit('L', { shop: 'lyon' });
    this.admit('P', { shop: 'paris' });
    this.admit('H');
    this.subject = new TestReplica({
      trustStore: this.trust,
      durable: true,
      labels: { role: 'hq' },
      buckets: { [BUCKET]: lww, [WRITERS_BUCKET]: lww, [CATALOG_BUCKET]: { policy: 'lww' } },
    });
    this.subject.advance(10);
    this.lyon = this.#create('lyon');
    this.paris = this.#create('paris');
  }

  /** Admits a peer with labels in the role `member`, and a peer without labels as an admin. */
  admit(name: string, labels?: Record<string, string>, at = 1): void {
    const store = this.keys.get(name) ?? createTrustStore(name);
    this.keys.set(name, store);
    this.trust.declare({
      kind: 'admit',
      subject: store.self,
      name,
      ...(labels && { role: 'member', labels, at }),
    });
    store.declare({ kind: 'admit', subject: this.trust.self, name: 'subject' });
    store.declare({ kind: 'peer', subject: peerId(name) });
    for (const { json } of store.records) this.trust.add(json);
  }

  #create(shop: string): BucketName {
    const change = { do: 'create', name: shop, policy: 'lww', on: ['role=hq', `shop=${shop}`] } as const;
    this.subject.handle({ kind: 'changeBucket', request: 1, change: { ...change, on: [...change.on] } });
    this.subject.advance(10);
    const definitions = this.subject.replica.core.placement.findBuckets(shop);
    const [stored] = definitions.map((ref) => toStoredName(ref));
    return stored as BucketName;
  }

  /** Connects a neighbour that claims to hold every bucket. */
  connect(name: string, changes: Partial<Hello> = {}): LinkId {
    const link = ++this.#lastLink as LinkId;
    const identity = { key: this.keys.get(name)?.self ?? '', url: null };
    const buckets = [...this.subject.replica.core.buckets.values()].map(({ name: bucket, policy }) => ({
      ...buildDigest(''),
      bucket,
      policy: policy.name,
    }));
    this.subject.handle({ kind: 'linkOpened', link, direction: 'in', remote: name, identity });
    this.subject.receive(link, buildHello(name, { buckets, ...changes }));
    return link;
  }

  listShared(link: LinkId): BucketName[] {
    const shared = this.subject.replica.core.links.get(link)?.shared;
    return shared ? [...shared.keys()] : [];
  }

  write(bucket: BucketName): void {
    this.subject.handle({ kind: 'writes', writes: [{ bucket, ops: [{ key: 'secret', value: '1' }] }] });
  }
}

const buildRecord = (name: string, changes: Partial<MemberRecord> = {}): MemberRecord => ({
  ...createEmptyRecord({ peer: peerId(name), name, url: null }),
  number: createStamp(EPOCH),
  ...changes,
});

test('a member can neither read nor write a bucket that is not placed on it', () => {
  const office = new HeadOffice();
  const { subject, lyon, paris } = office;
  const link = office.connect('L');
  expect(office.listShared(link)).toEqual([lyon]);
  for (const bucket of [paris, BUCKET, ...SYSTEM_BUCKETS] as BucketName[]) {
    const state = subject.replica.core.buckets.get(bucket);
    if (bucket === paris || bucket === BUCKET) office.write(bucket);
    const known = state?.vector.clone() ?? vector('');
    const forged = sealEntry(op('l', 1, 1, 'forged'));
    subject.receive(
      link,
      { type: 'bucketHeld', bucket, policy: state?.policy.name ?? '', copy: 'joining' },
      request({ bucket }),
      { type: 'graft', buckets: [[bucket, known]], eager: true },
      { type: 'compare', request: 1, n: 0, bucket, blocks: [] },
      { type: 'listing', request: 1, n: 0, bucket, items: [] },
      { type: 'copyQuery', bucket, round: 1 },
      { type: 'push', hops: 1, frame: Frame.of(bucket, [forged]) },
    );
    subject.advance(200);
    expect(subject.storage.get(bucket, 'forged')).toEqual([]);
  }
  const replies = ['push', 'have', 'chunk', 'differ', 'answer', 'copyReport'] as const;
  expect(replies.flatMap((type) => subject.sent(type))).toEqual([]);
  office.write(lyon);
  expect(subject.sent('push', link)).toHaveLength(1);
});

test('new labels change the shared buckets of an open link, also if the member acknowledges nothing', () => {
  const office = new HeadOffice();
  const link = office.connect('L');
  office.admit('L', { shop: 'paris' }, 2);
  office.write(office.lyon);
  expect(office.listShared(link)).toEqual([office.paris]);
  expect(office.subject.sent('push')).toEqual([]);
});

test('a member cannot use the peer id of another key, or make this peer give up its own', () => {
  const office = new HeadOffice();
  const { subject } = office;
  const admin = office.connect('H');
  const session = id('z') as PeerSessionId;
  for (const peer of [peerId('H'), peerId('P'), subject.replica.peerId]) {
    expect(takeGoodbyeCodes(subject, office.connect('L', { peer, session }))).toEqual(['PEER_REFUSED']);
  }
  expect(subject.closes).not.toContain(admin);
  const goodbye = { type: 'goodbye', code: 'REPLACED', reason: '' } as const;
  expect(() => subject.receive(office.connect('L'), goodbye)).not.toThrow();
});

test('a member can evict only itself, and cannot invent a member or announce for an admin', () => {
  const office = new HeadOffice();
  const { subject } = office;
  const { members } = subject.replica;
  const link = office.connect('L');
  const later = createStamp(EPOCH + 5);
  subject.receive(link, { type: 'members', records: ['L', 'P', 'H', 'X'].map((name) => buildRecord(name)) });
  expect(['L', 'P', 'H', 'X'].filter((name) => members.get(peerId(name)))).toEqual(['L', 'P']);
  const stamps = { bannedAt: later, evictedUpTo: later };
  const victims = [buildRecord('P', stamps), buildRecord('M', stamps)];
  subject.receive(
    link,
    { type: 'members', records: victims },
    { type: 'roster', full: false, members: victims },
  );
  expect([...members.all()].filter(isEvicted)).toEqual([]);
  subject.receive(link, { type: 'members', records: [buildRecord('L', stamps)] });
  expect(members.isBanned(peerId('L'))).toBe(true);
});

test('the peer ids of a member neither displace the record of an admin nor keep it out', () => {
  const office = new HeadOffice();
  const { subject } = office;
  const { members } = subject.replica;
  office.admit('D');
  const relay = office.connect('H');
  for (let i = 0; i < MAX_KEPT_MEMBERS; i++) {
    const peer = String(i).padStart(21, 'L') as PeerId;
    subject.receive(relay, { type: 'members', records: [buildRecord('L', { peer })] });
  }
  const stalest = buildRecord('D', { number: createStamp(EPOCH - 1) });
  subject.receive(relay, { type: 'members', records: [stalest] });
  expect(members.get(stalest.peer)).toBeDefined();
  subject.receive(office.connect('L'), { type: 'members', records: [buildRecord('L')] });
  expect(members.get(peerId('L'))).toBeDefined();
  expect(members.get(stalest.peer)).toBeDefined();
});

test('a forged sequence number at the limit stops internal writes too, which would repeat versions', () => {
  const office = new HeadOffice();
  const { subject, lyon } = office;
  const { core } = subject.replica;
  const link = office.connect('L');
  // The first forgery replaces the writer id.
  for (const seq of [1, MAX_OWN_SEQ + 1]) {
    const forged = sealEntry({
      writerId: core.writerId,
      seq,
      stamp: createStamp(EPOCH),
      key: `${seq}`,
      value: '1',
    });
    subject.receive(link, { type: 'push', hops: 1, frame: Frame.of(lyon, [forged]) });
    subject.advance(1);
  }
  // The renewal of a collected version causes an internal write.
  const amends = toVersionRef({ writerId: core.writerId, seq: 1, stamp: createStamp(EPOCH - 1) });
  const renewal = sealEntry({ ...op('l', 1, 1, 'renewed'), stamp: createStamp(EPOCH), meta: { amends } });
  subject.receive(link, { type: 'push', hops: 1, frame: Frame.of(lyon, [renewal]) });
  expect(core.view.get(lyon, 'renewed').map(({ writerId }) => writerId)).toEqual([renewal.writerId]);
});

test('the signed eviction of a key evicts its peer without a ban', () => {
  const office = new HeadOffice();
  office.subject.receive(office.connect('L'), { type: 'members', records: [buildRecord('P')] });
  const key = office.keys.get('P')?.self ?? '';
  office.trust.declare(office.trust.state.buildEviction(key));
  office.subject.handle({ kind: 'wake' });
  expect(office.subject.replica.members.listActive().map(({ name }) => name)).toEqual(['subject']);
});

test('a member cannot forge the acks of another bucket, or block its tombstone collection', () => {
  const office = new HeadOffice();
  const { subject, paris } = office;
  const hostile = office.connect('L');
  const holder = office.connect('P');
  const vectors = [[paris, vector('')]] as const;
  subject.receive(hostile, { type: 'members', records: [buildRecord('L', { vectors })] });
  subject.receive(holder, { type: 'members', records: [buildRecord('P', { vectors })] });
  const announcements = [...subject.replica.members.listAnnouncedVectors(paris)];
  const waitedFor = announcements.map(([{ name }]) => name);
  expect(waitedFor.filter((name) => name !== 'subject')).toEqual(['P']);
  office.write(paris);
  const dots = vector('m:1-1');
  subject.handle({ kind: 'confirm', request: 2, bucket: paris, dots, wanted: 2, withinMs: 5000 });
  subject.advance(10);
  const to = subject.replica.core.self.session;
  const ack = { type: 'ackResponse', to, peer: peerId('P'), buckets: [[paris, dots]] } as const;
  expect(subject.receive(hostile, ack).replies).toEqual([]);
  expect(subject.receive(holder, ack).replies).toMatchObject([{ outcome: { isReached: true } }]);
});

test('an ack avoids a member that may not hold its bucket', () => {
  const office = new HeadOffice();
  const { subject, paris } = office;
  const other = office.connect('L');
  const writer = office.connect('P');
  const header = { peer: peerId('P'), sender: id('p') as PeerSessionId, n: 1, hops: 2 };
  const writes = [{ bucket: paris, writerId: op('p', 1, 1, 'k').writerId, from: 1 }];
  subject.receive(other, { type: 'ackRequest', ...header, writes, timeoutMs: 1000 });
  expect(subject.sent('ackResponse', other)).toHaveLength(0);
  expect(subject.sent('ackResponse', writer)).toHaveLength(1);
});

test('a status request that has passed through a member asks for responses without keys', () => {
  const office = new HeadOffice();
  const member = office.connect('L');
  const admin = office.connect('H');
  const query = { type: 'statusRequest', sender: id('h') as PeerSessionId, hops: 1, traced: [] } as const;
  const forged = office.subject.receive(member, { ...query, round: 1, isRedacted: false });
  expect(forged.deliveries).toMatchObject([{ isRedacted: true }]);
  expect(office.subject.sent('statusRequest', admin)).toMatchObject([{ isRedacted: true }]);
  expect(office.subject.receive(admin, { ...query, round: 2 }).deliveries).toEqual([{ ...query, round: 2 }]);
});

test('evidence of a rollback from a member reissues only its own bucket', () => {
  const office = new HeadOffice();
  const { core } = office.subject.replica;
  for (const bucket of [office.lyon, office.paris]) office.write(bucket);
  const { writerId } = core;
  const forged = sealEntry({ writerId, seq: 9, stamp: createStamp(EPOCH), key: 'forged', value: '1' });
  const push = { type: 'push', hops: 1, frame: Frame.of(office.lyon, [forged]) } as const;
  office.subject.receive(office.connect('L'), push);
  office.subject.advance(1);

  const findWriter = (bucket: BucketName): unknown => core.view.get(bucket, 'secret')[0]?.writerId;
  expect(findWriter(office.lyon)).not.toBe(writerId);
  expect(findWriter(office.paris)).toBe(writerId);
});
