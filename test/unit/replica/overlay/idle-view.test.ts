import { expect, jest, test } from '@jest/globals';
import type { LinkId } from '../../../../src/model/base/ids.ts';
import { activeLinks } from '../../../../src/replica/core/replica-core.ts';
import { ReplicaInspector } from '../../../../src/runtime/inspection/replica-inspector.ts';
import { EPOCH, type TestReplica } from '../builders.ts';
import { down, member, receiveMembers } from '../membership/builders.ts';
import { createPartialView } from './partial-view-builders.ts';

const PING_MS = 100;

/** Returns a peer whose view is full, and which knows the unlinked member Z. */
function createIdlePeer() {
  const subject = createPartialView(7, { pingMs: PING_MS });
  const link = activeLinks(subject.replica.core)[0]?.id as LinkId;
  receiveMembers(subject, link, member('Z', 1));
  const supervisor = { incarnation: { replica: subject.replica } };
  const inspector = new ReplicaInspector(supervisor as never, () => EPOCH);
  const listSilent = () => inspector.silentPeers().map(({ name, state }) => `${name} ${state}`);
  for (let i = 0; i < 10; i++) answerPings(subject);
  expect(listSilent()).toEqual([]);
  return { subject, link, listSilent };
}

/** Returns the number of pings in one interval. */
function answerPings(subject: TestReplica): number {
  subject.clear();
  subject.advance(PING_MS);
  const pings = activeLinks(subject.replica.core).flatMap(({ id: link }) =>
    subject.sent('ping', link).map(({ id }) => ({ link, id })),
  );
  for (const { link, id } of pings) subject.receive(link, { type: 'pong', id, clock: EPOCH });
  return pings.length;
}

test('pings, new vectors of a member and metrics samples do not visit the addresses', () => {
  const { subject, link, listSilent } = createIdlePeer();
  const walk = jest.spyOn(subject.replica.core.addresses, 'active');
  for (let i = 2; i < 10; i++) {
    receiveMembers(subject, link, member('Z', i, `z:1-${i}`));
    expect(answerPings(subject)).toBeGreaterThan(0);
    listSilent();
  }
  expect(walk).not.toHaveBeenCalled();
});

test('the states follow the news of a member at once', () => {
  const { subject, link, listSilent } = createIdlePeer();
  receiveMembers(subject, link, down(member('Z', 1)));
  expect(listSilent()).toEqual(['Z down']);
  receiveMembers(subject, link, member('Z', 2));
  expect(listSilent()).toEqual([]);
});
