import type { VNode } from 'preact';
import type { PeerInfo, Status } from '../../src/contract/schemas/status.js';
import type { Client } from '../base/client.js';
import { usePoll } from '../base/hooks.js';

/** Both change only with a restart, milliseconds. */
const POLL_INTERVAL_MS = 10_000;

export function InsecureWarning({ client }: { readonly client: Client }): VNode | null {
  const { value: status } = usePoll(() => client.call<Status>('status'), POLL_INTERVAL_MS, [client]);
  return status?.insecure ? (
    <p class="problem insecure" role="status">
      This peer is insecure: whoever reaches its port may read and write everything.
    </p>
  ) : null;
}

/** As the peer that is asked knows it, and not as the other says. Nothing among peers with security off. */
export function useFingerprint(client: Client, peer: string): string | undefined {
  const ask = async (): Promise<string | undefined> => {
    const own = await client.call<Status>('status');
    if (own.id === peer || own.fingerprint === undefined) return own.fingerprint;
    const rows = await client.call<PeerInfo[]>('getPeers');
    return rows.find(({ id }) => id === peer)?.fingerprint ?? 'none is known';
  };
  return usePoll(ask, POLL_INTERVAL_MS, [client, peer]).value;
}
