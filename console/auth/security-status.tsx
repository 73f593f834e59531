import type { VNode } from 'preact';
import type { ConsoleClient } from '../base/client.ts';
import { usePoll } from '../base/hooks.ts';

/** A slow poll is enough, because the security mode and the fingerprints change only on restart. */
const POLL_INTERVAL_MS = 10_000;

export function InsecureWarning({ client }: { readonly client: ConsoleClient }): VNode | null {
  const { value: status } = usePoll(() => client.call('status', []), POLL_INTERVAL_MS, [client]);
  return status?.insecure ? (
    <p class="problem insecure" role="status">
      This peer is insecure: anyone who can reach its port can read and write all data.
    </p>
  ) : null;
}

/**
 * Returns the fingerprint of `peer`, or `undefined` if security is off. The console does not use the
 * fingerprint that `peer` reports about itself. Instead, it asks the peer behind `client` which fingerprint
 * it has on record for `peer`.
 */
export function useFingerprint(client: ConsoleClient, peer: string): string | undefined {
  const fetchFingerprint = async (): Promise<string | undefined> => {
    const own = await client.call('status', []);
    const isSecurityOff = own.fingerprint === undefined;
    if (isSecurityOff) return undefined;
    if (own.id === peer) return own.fingerprint;
    const rows = await client.call('getPeers', []);
    return rows.find(({ id }) => id === peer)?.fingerprint ?? 'unknown';
  };
  return usePoll(fetchFingerprint, POLL_INTERVAL_MS, [client, peer]).value;
}
