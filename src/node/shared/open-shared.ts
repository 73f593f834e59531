import { traceCalls } from '../../client/call-tracing.ts';
import { checkNoCallback } from '../../client/refuse-callbacks.ts';
import type { ConfigInput } from '../../config/config.ts';
import type { OpenSharedOptions, SharedDatabase } from '../../contract/types/open-shared-options.ts';
import { checkRuntime } from '../check-runtime.ts';

/**
 * Opens one peer for all processes of a host that use the same data directory, such as the workers of PM2 or
 * `node:cluster`.
 *
 * ```ts
 * const db = await openShared({ port: 3001, peers: ['other-host:3001'], dataDir: './data' });
 * ```
 *
 * One process, the owner, runs the peer. When it closes, exits or is killed, another takes over. Calls wait
 * for that, and streams resume. If the owner ends without `close`, a write in flight rejects with
 * `OUTCOME_UNKNOWN`, unless it has an `idempotencyKey`.
 *
 * Further calls in one process share the connection of the first, until each result has been closed. See
 * docs/guides/embed.md.
 *
 * @param config as for `Peer.open`, but without `server` and with storage on disk.
 * @throws the errors of `Peer.open`; `CONFIG_INVALID` naming the fields that differ from the owner's config;
 *   `PEER_UNREACHABLE` if no owner responds for `timeoutMs`; `ARGUMENT_INVALID`
 */
export function openShared(
  config?: string | ConfigInput,
  options?: OpenSharedOptions,
): Promise<SharedDatabase>;
export async function openShared(
  config: string | ConfigInput = {},
  options: OpenSharedOptions = {},
  ...rest: unknown[]
): Promise<SharedDatabase> {
  checkRuntime();
  checkNoCallback('openShared', [config, options, ...rest]);
  const { openHandle } = await import('./open-handle.ts');
  return traceCalls(await openHandle(config, options));
}
