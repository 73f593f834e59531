import type { SimPeer } from '../../../simulator/sim-peer.js';
import { buildPeerUrl, World } from '../../../simulator/world.js';
import { assert, RumeurError } from '../../../src/model/base/errors.js';
import type { TrustStore } from '../../../src/model/security/trust-store.js';
import type { TrustStatement } from '../../../src/model/security/signed-record.js';
import { dial, listen } from '../../../src/protocol/peer-authentication.js';
import { meet, RECEPTION, registerOf, sideOf } from './meeting.js';

export function registerAt({ options }: SimPeer): TrustStore {
  assert(options.settings.trustStore !== undefined, 'all peers here are secure');
  return options.settings.trustStore;
}

export const keyOf = (peer: SimPeer): string => registerAt(peer).self;

/** Every link begins with the real handshake; and after no step of any peer there is one to who is no member in its eyes. */
export class SecureWorld extends World {
  constructor(seed: number) {
    super(seed, { network: { duplicates: 0.05, lost: { push: 0.05 } } });
    this.network.authenticate = (from, to) => {
      try {
        meet(dial(sideOf(registerAt(from))), listen(sideOf(registerAt(to)), RECEPTION));
        return (peer) => ({ key: keyOf(peer), url: null });
      } catch (error) {
        if (error instanceof RumeurError && error.code === 'PEER_REFUSED') return undefined;
        throw error;
      }
    };
    this.observer.handled = (peer) => {
      for (const { identity, closing } of peer.replica.core.links.values())
        assert(closing || registerAt(peer).state.isMember(identity?.key ?? ''), 'links are to members');
    };
  }

  /** A new peer, which joins before its first start. */
  admit(by?: SimPeer): SimPeer {
    const trustStore = registerOf(`${this.seed} ${buildPeerUrl(this.peers.length)}`);
    if (by) {
      const invited = { url: by.url, key: keyOf(by), secret: 'invited', maxClockDriftMs: 0 };
      meet(dial(sideOf(trustStore), invited), listen(sideOf(registerAt(by)), RECEPTION));
      by.take({ kind: 'wake' });
    }
    return this.addPeer({ settings: { trustStore, deltaChunkBytes: 1000 } });
  }

  declare(at: SimPeer, statement: TrustStatement): void {
    registerAt(at).declare(statement);
    at.take({ kind: 'wake' });
  }

  pass(ms: number): void {
    this.run(this.now + ms);
  }
}
