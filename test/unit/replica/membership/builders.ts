import type { LinkId } from '../../../../src/model/base/ids.ts';
import { createStamp, stampMillis } from '../../../../src/model/timestamp.ts';
import {
  isDown,
  isEvicted,
  type MemberRecord,
  toMemberVersion,
  NO_STATUS_STAMPS,
} from '../../../../src/protocol/member-records.ts';
import type { RosterMessage } from '../../../../src/protocol/messages.ts';
import { BUCKET, EPOCH, writerId, peerId, type TestReplica, vector } from '../builders.ts';

/**
 * Builds the record of member `letter`, as announced `at` ms after `EPOCH`. `covered` is the version vector
 * that the member has flushed to disk.
 */
export const member = (
  letter: string,
  at: number,
  covered = '',
  change: Partial<MemberRecord> = {},
): MemberRecord => ({
  peer: peerId(letter),
  name: letter,
  url: null,
  number: createStamp(EPOCH + at),
  writerIds: [writerId(letter.toLowerCase())],
  vectors: [[BUCKET, vector(covered)]],
  ...NO_STATUS_STAMPS,
  ...change,
});

export const evicted = (record: MemberRecord): MemberRecord => ({ ...record, evictedUpTo: record.number });

export const down = (record: MemberRecord): MemberRecord => ({ ...record, downUpTo: record.number });

/**
 * Builds a `roster` message. A full roster lists all members, and `full: false` lists only changed members.
 */
export const buildRoster = (records: Iterable<MemberRecord>, { full } = { full: true }): RosterMessage => ({
  type: 'roster',
  full,
  members: [...records].map(toMemberVersion),
});

/** Delivers member records from a neighbour. */
export const receiveMembers = (subject: TestReplica, link: LinkId, ...records: MemberRecord[]): void => {
  subject.receive(link, { type: 'members', records });
};

/**
 * Formats the known members with their announcement times in seconds, such as `B@5 C@7!`. `!` marks an
 * evicted member and `?` a down member.
 */
export const formatMembers = (subject: TestReplica): string =>
  [...subject.replica.members.all()]
    .map((record) => {
      const { name, number } = record;
      const seconds = Math.trunc((stampMillis(number) - EPOCH) / 1000);
      const evictedMark = isEvicted(record) ? '!' : '';
      const downMark = isDown(record) ? '?' : '';
      return `${name}@${seconds}${evictedMark}${downMark}`;
    })
    .sort()
    .join(' ');
