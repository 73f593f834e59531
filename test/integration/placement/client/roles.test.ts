import { beforeEach, expect, test } from '@jest/globals';
import { computeDigest } from '../../../../src/model/security/key-fingerprint.js';
import { addRecordsFromMember, MAX_MEMBER_RECORDS } from '../../../../src/model/security/record-intake.js';
import type { PeerAccess } from '../../../../src/model/security/role.js';
import type { TrustStore } from '../../../../src/model/security/trust-store.js';
import type { TrustStatement } from '../../../../src/model/security/trust-statement-schemas.js';
import { buildMembershipProof, verifyMembershipProof } from '../../../../src/protocol/membership-proof.js';
import { dial, type HandshakeContext, listen } from '../../../../src/protocol/peer-authentication.js';
import {
  buildHandshakeContext,
  createTrustStore,
  REDEEMER,
  runHandshake,
} from '../../../simulation/security/handshake.js';

const LYON: PeerAccess = { role: 'member', labels: { shop: 'lyon' } };
const TOKEN: TrustStatement = {
  kind: 'token',
  subject: computeDigest('t'),
  name: 't',
  grants: [],
  createdAt: 0,
  expiresAt: null,
};
const FAR_FUTURE = 9e9;
const SECRET = { macs: (text: string) => [computeDigest(text)] };
const deletion = (name: string): TrustStatement => ({
  kind: 'catalog',
  subject: { kind: 'delete', name, id: 'config' },
});

let clock: number;
/** The admins, from the most senior, and a member. */
let a: TrustStore;
let b: TrustStore;
let offline: TrustStore;
let thief: TrustStore;
let shop: TrustStore;

const listJson = (...stores: TrustStore[]): string[] =>
  stores.flatMap(({ records }) => records.map(({ json }) => json));
const receive = (store: TrustStore, ...from: TrustStore[]): void =>
  listJson(...from).forEach((json) => store.add(json));
const evict = (by: TrustStore, target: TrustStore): unknown =>
  by.declare(by.state.buildEviction(target.self));
const listRoles = ({ state }: TrustStore): unknown[] =>
  [a, b, offline, thief, shop].map(({ self }) => state.getRole(self));

/** Runs a handshake. With `access`, the dialling peer redeems an invitation that grants this access. */
function meet(
  from: TrustStore,
  to: TrustStore,
  more: Partial<HandshakeContext> = {},
  access?: PeerAccess,
): void {
  clock += 1000;
  const changes = { clock, ...more };
  const invited = access && { url: 'http://a:1', key: to.self, secret: 'invited', maxClockDriftMs: 0 };
  const redeemer = access ? { ...REDEEMER, getAccess: () => access } : REDEEMER;
  runHandshake(
    dial(buildHandshakeContext(from, changes), invited),
    listen(buildHandshakeContext(to, changes), redeemer),
  );
}

function invite(
  name: string,
  by: TrustStore,
  access: PeerAccess = { role: 'admin', labels: {} },
): TrustStore {
  const store = createTrustStore(name);
  meet(store, by, {}, access);
  return store;
}

beforeEach(() => {
  clock = 0;
  a = createTrustStore('a');
  b = invite('b', a);
  offline = invite('off', a);
  thief = invite('thief', a);
  shop = invite('shop', thief, LYON);
  for (const store of [a, b, offline, thief, shop]) receive(store, a, b, offline, thief, shop);
});

test('all peers agree on the roles and labels, and a new invitation changes them', () => {
  for (const store of [a, thief, shop]) {
    expect(listRoles(store)).toEqual(['admin', 'admin', 'admin', 'admin', 'member']);
    expect(store.state.getLabels(shop.self)).toEqual({ shop: 'lyon' });
  }
  meet(shop, b, { clock: 0 }, { role: 'member', labels: { shop: 'nice' } });
  expect(shop.state.getLabels(shop.self)).toEqual({ shop: 'nice' });
  meet(shop, b, {}, { role: 'admin', labels: {} });
  expect(shop.state.isRestricted).toBe(false);
  expect(b.state.getRole(shop.self)).toBe('admin');
  expect(() => meet(offline, a, {}, LYON)).toThrow('cannot make it a member');
});

test('the statements of a member have no effect, even if they reach an admin', () => {
  const puppet = createTrustStore('puppet');
  for (const subject of [puppet.self, shop.self]) {
    shop.declare({ kind: 'admit', subject, name: 'x', labels: { shop: 'nice' }, at: FAR_FUTURE });
  }
  puppet.declare({ kind: 'admit', subject: shop.self, name: 'x' });
  a.declare(TOKEN);
  shop.declare({ kind: 'revoke', subject: computeDigest('t') });
  shop.declare({ ...TOKEN, subject: computeDigest('own') });
  shop.declare(deletion('orders'));
  evict(shop, b);
  receive(a, shop, puppet);
  const { state } = a;
  expect(listRoles(a)).toEqual(['admin', 'admin', 'admin', 'admin', 'member']);
  expect(state.isMember(puppet.self)).toBe(false);
  expect(state.catalog).toEqual([]);
  expect([...state.tokens.keys()]).toEqual([computeDigest('t')]);
  expect(state.getLabels(shop.self)).toEqual({ shop: 'lyon' });
});

test('a member can add only a few records about itself, and cannot take the id of another peer', () => {
  const id = (n: number): string => String(n).padStart(21, '0');
  b.declare({ kind: 'peer', subject: id(0) });
  receive(a, b);
  const before = a.records.length;
  shop.declare(TOKEN);
  for (let n = 0; n < 100; n++) shop.declare({ kind: 'peer', subject: id(n) });
  const stranger = createTrustStore('stranger');
  stranger.declare(TOKEN);
  expect(addRecordsFromMember(a, listJson(shop, stranger))).toBe(true);
  expect(a.records.length - before).toBe(MAX_MEMBER_RECORDS);
  receive(a, shop);
  expect(a.state.findKey(id(0))).toEqual(b.self);
  expect(a.state.findKey(id(1))).toEqual(shop.self);
});

test('a member admits no peer by the secret, and a cluster fingerprint does not verify it', () => {
  expect(() => meet(createTrustStore('new'), shop, SECRET)).toThrow('not members of the same cluster');
  const verify = (server: TrustStore, { self: anchor }: TrustStore): unknown =>
    verifyMembershipProof(buildMembershipProof(server, anchor, 'x'), {
      anchor,
      binding: 'x',
      verifier: a.signer,
    });
  expect(verify(shop, a)).toBeFalsy();
  expect(verify(shop, shop)).toBeTruthy();
  expect(verify(a, shop)).toBeTruthy();
  expect(verify(b, a)).toBeTruthy();
});

test('an evicted admin keeps its known records, and can neither evict nor promote nor delete', () => {
  thief.declare(deletion('known'));
  receive(b, thief);
  evict(b, thief);
  const puppet = createTrustStore('puppet');
  thief.declare({ kind: 'admit', subject: puppet.self, name: 'x', at: 0, root: { key: puppet.self, at: 0 } });
  puppet.declare({ kind: 'admit', subject: thief.self, name: 'x', root: { key: puppet.self, at: 0 } });
  thief.declare({ kind: 'admit', subject: shop.self, name: 'x', labels: {}, at: FAR_FUTURE });
  thief.declare(deletion('orders'));
  for (const by of [thief, puppet]) {
    for (const { self } of [a, b]) by.declare({ kind: 'evict', subject: self, kept: [] });
  }
  thief.declare({ kind: 'evict', subject: thief.self, kept: [] });
  for (const store of [a, b, offline, shop]) {
    receive(store, puppet, thief, b);
    expect(listRoles(store)).toEqual(['admin', 'admin', 'admin', undefined, 'member']);
    expect(store.state.catalog).toMatchObject([{ name: 'known' }]);
    expect(store.state.getLabels(shop.self)).toEqual({ shop: 'lyon' });
  }
});

test('a peer that heard the invalid evictions first accepts the valid one from a second admin', () => {
  evict(a, thief);
  receive(b, a);
  for (const target of [a, b]) evict(thief, target);
  receive(offline, thief);
  expect(() => meet(a, offline)).toThrow('evicted');
  meet(b, offline);
  expect(listRoles(offline)).toEqual(['admin', 'admin', 'admin', undefined, 'member']);
});

test('a junior admin can evict the root, which cannot undo that by dialling', () => {
  evict(thief, a);
  receive(offline, thief);
  evict(a, thief);
  expect(() => meet(a, offline)).toThrow('evicted');
  expect(listRoles(offline)).toEqual([undefined, 'admin', 'admin', 'admin', 'member']);
});

test('peers with a secret agree on a root while the cluster forms, and keep it afterwards', () => {
  const p = createTrustStore('p');
  const q = createTrustStore('q');
  const r = createTrustStore('r');
  const s = createTrustStore('s');
  meet(p, q, SECRET);
  meet(r, s, SECRET);
  meet(q, r, SECRET);
  meet(s, p, SECRET);
  const rootKeys = [p, q, r, s].map(({ state }) => state.root?.key);
  expect(new Set(rootKeys).size).toBe(1);
  const { root } = p.state;
  meet(a, p, { ...SECRET, clock: 1e7 });
  expect(p.state.root).toEqual(root);
});
