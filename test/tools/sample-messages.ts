/** Builders of valid peer messages, which the faulty-peer tests send or corrupt. */
import { randomBytes } from 'node:crypto';
import { nanoid } from 'nanoid';
import type { WriterId, PeerId } from '../../src/model/base/ids.ts';
import { type Stamp } from '../../src/model/timestamp.ts';
import { VersionVector } from '../../src/model/vector/version-vector.ts';
import { type MemberVersion, NO_STATUS_STAMPS } from '../../src/protocol/member-records.ts';
import type { CompareMessage, PeerMessage } from '../../src/protocol/messages.ts';
import { BUCKET, MAX_SEQ, buildWrite, buildPush, buildVector } from './faulty-peer-fixture.ts';

export const buildBlock = (writerId: WriterId): CompareMessage['blocks'][number] => ({
  writerId,
  level: 2,
  index: 0,
  sum: randomBytes(8),
});

export const buildMemberVersion = (): MemberVersion => ({
  peer: nanoid<PeerId>(),
  number: 1n as Stamp,
  ...NO_STATUS_STAMPS,
});

export const buildCompare = (blocks: CompareMessage['blocks']): CompareMessage => ({
  type: 'compare',
  request: 1,
  n: 0,
  bucket: BUCKET,
  blocks,
});

export const buildValidMessages = (): PeerMessage[] => [
  buildPush([
    buildWrite(nanoid<WriterId>(), 1, 'pushed'),
    buildWrite(nanoid<WriterId>(), 2, 'pushed too', { counter: 1 }),
  ]),
  {
    type: 'digest',
    round: 1,
    buckets: [{ bucket: BUCKET, vectorHash: randomBytes(16), stateHash: randomBytes(16) }],
    membersHash: randomBytes(16),
  },
  { type: 'vectors', reply: true, buckets: [[BUCKET, buildVector([nanoid<WriterId>(), 1, 3])]] },
  {
    type: 'deltaRequest',
    request: 1,
    bucket: BUCKET,
    vector: new VersionVector(),
    gcWatermark: new VersionVector(),
    horizon: Date.now(),
    credit: 8,
  },
  { type: 'credit', request: 1, chunks: MAX_SEQ },
  { type: 'cancel', request: 1, reason: 'no' },
  { type: 'ping', id: MAX_SEQ, clock: 0 },
  { type: 'pong', id: MAX_SEQ, clock: MAX_SEQ },
  { type: 'ack', bytes: MAX_SEQ },
  {
    type: 'peers',
    addresses: [{ url: 'http://127.0.0.1:9', id: nanoid<PeerId>(), name: 'red' }],
  },
  buildCompare([buildBlock(nanoid<WriterId>())]),
  { type: 'differ', request: 1, n: 0, blocks: [], start: null },
  {
    type: 'listing',
    request: 1,
    n: 1,
    bucket: BUCKET,
    items: [buildWrite(nanoid<WriterId>(), 1, 'listed')],
  },
  { type: 'answer', request: 1, n: 1, drop: [0], frames: [], answered: 1 },
  { type: 'repairRequired', request: 1 },
  { type: 'roster', full: false, members: [buildMemberVersion()] },
  {
    type: 'members',
    records: [
      {
        peer: nanoid<PeerId>(),
        name: 'forged',
        url: 'http://forged:1',
        number: 1n as Stamp,
        writerIds: [nanoid<WriterId>()],
        vectors: [[BUCKET, buildVector([nanoid<WriterId>(), 1, 3])]],
        ...NO_STATUS_STAMPS,
      },
    ],
  },
];
