import type { SimPeer } from '../../../simulator/sim-peer.ts';
import { buildPeerUrl, World } from '../../../simulator/world.ts';
import { assert, RumeurError } from '../../../src/model/base/errors.ts';
import type { TrustStore } from '../../../src/model/security/trust-store.ts';
import type { TrustStatement } from '../../../src/model/security/trust-statement-schemas.ts';
import type { PeerIdentity } from '../../../src/protocol/authenticated-peer-identity.ts';
import { dial, listen } from '../../../src/protocol/peer-authentication.ts';
import { runHandshake, REDEEMER, createTrustStore, buildHandshakeContext } from './handshake.ts';

export function getTrustStore({ options }: SimPeer): TrustStore {
  assert(options.settings.trustStore !== undefined, 'every peer of a SecureWorld must have a trust store');
  return options.settings.trustStore;
}

export const getKey = (peer: SimPeer): string => getTrustStore(peer).self;

/** Runs the handshake of a link. See `SimNetwork.authenticate`. */
export function authenticate(from: SimPeer, to: SimPeer): ((peer: SimPeer) => PeerIdentity) | undefined {
  try {
    const dialer = buildHandshakeContext(getTrustStore(from));
    const listener = buildHandshakeContext(getTrustStore(to));
    runHandshake(dial(dialer), listen(listener, REDEEMER));
    return (peer) => ({ key: getKey(peer), url: null });
  } catch (error) {
    if (error instanceof RumeurError && error.code === 'PEER_REFUSED') return undefined;
    throw error;
  }
}

/** Lets the owner of `trustStore` redeem an invitation from the peer `by`. */
export function invite(by: SimPeer, trustStore: TrustStore, redeemer = REDEEMER, clock = 0): void {
  const invited = { url: by.url, key: getKey(by), secret: 'invited', maxClockDriftMs: 0 };
  runHandshake(
    dial(buildHandshakeContext(trustStore, { clock }), invited),
    listen(buildHandshakeContext(getTrustStore(by), { clock }), redeemer),
  );
  by.take({ kind: 'wake' });
}

/**
 * A simulation that runs the real handshake for every link. Each time a replica has handled an event, the
 * simulation checks that all links lead to cluster members.
 */
export class SecureWorld extends World {
  constructor(seed: number) {
    super(seed, { network: { duplicates: 0.05, lost: { push: 0.05 } } });
    this.network.authenticate = authenticate;
    this.observer.handled = (peer) => {
      for (const { identity, closing } of peer.replica.core.links.values()) {
        if (closing) continue;
        const { state } = getTrustStore(peer);
        assert(state.isTrusted(identity?.key ?? ''), 'every link must go to a member');
      }
    };
  }

  /** Adds a new peer. If `by` is given, that member admits the new peer before it first starts. */
  admit(by?: SimPeer): SimPeer {
    const trustStore = createTrustStore(`${this.seed} ${buildPeerUrl(this.peers.length)}`);
    if (by) invite(by, trustStore);
    return this.addPeer({ settings: { trustStore, deltaChunkBytes: 1000 } });
  }

  declare(at: SimPeer, statement: TrustStatement): void {
    getTrustStore(at).declare(statement);
    at.take({ kind: 'wake' });
  }

  advance(ms: number): void {
    this.run(this.now + ms);
  }
}
