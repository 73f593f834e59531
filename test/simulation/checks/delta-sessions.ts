import { decodeMessage } from '../../../src/protocol/codec.ts';
import type { ReplicaInput, Effects } from '../../../src/replica/core/inputs-and-effects.ts';
import { getMessageType } from '../../../simulator/sim-network.ts';
import type { SimPeer } from '../../../simulator/sim-peer.ts';
import { Violation } from '../violation.ts';
import { listChangedRows } from './changed-rows.ts';

/**
 * Checks that a peer process accepts a delta chunk only if it requested the delta, and only on the link that
 * carried the request.
 */
export class DeltaRequestChecker {
  readonly #requested = new Set<string>();

  handled(peer: SimPeer, input: ReplicaInput, step: Effects): void {
    if (input.kind === 'received') {
      const unrequested = input.messages.filter(({ link, bytes }) => this.#isUnrequested(peer, link, bytes));
      const vectors = listChangedRows(peer, step.persist, 'vector').length;
      const areAllUnrequested = unrequested.length > 0 && unrequested.length === input.messages.length;
      if (areAllUnrequested && vectors > 0) {
        throw new Violation('session', `${peer.url} accepts a chunk that it never requested`);
      }
    }
    for (const { link, bytes } of step.sends) {
      if (getMessageType(bytes) === 'deltaRequest') this.#requested.add(buildRequestKey(peer, link, bytes));
    }
  }

  #isUnrequested(peer: SimPeer, link: number, bytes: Uint8Array): boolean {
    return getMessageType(bytes) === 'chunk' && !this.#requested.has(buildRequestKey(peer, link, bytes));
  }
}

function buildRequestKey(peer: SimPeer, link: number, bytes: Uint8Array): string {
  const message = decodeMessage(bytes);
  const request = 'request' in message ? message.request : 0;
  return `${peer.url} ${peer.incarnation} ${link} ${request}`;
}
