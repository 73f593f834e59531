import type { VNode } from 'preact';
import type { ClusterStatus } from '../../src/contract/schemas/diagnostics.ts';
import { formatDuration, formatElapsed } from '../../src/reporting/format.ts';

/** Shows the latest backup that any peer knows of. Renders nothing if no peer schedules backups. */
export function BackupAge({ clusterStatus }: { readonly clusterStatus: ClusterStatus }): VNode | null {
  const backups = clusterStatus.peers.flatMap(({ status }) => status?.backup ?? []);
  const newestFirst = backups.sort((a, b) => (b.lastSuccessAt ?? 0) - (a.lastSuccessAt ?? 0));
  const [latest] = newestFirst;
  if (!latest) return null;
  const { everyMs, ageMs, lastError } = latest;
  return (
    <section class="backups" aria-label="Backups">
      <h2>
        Backups <span>every {formatDuration(everyMs)}</span>
      </h2>
      <p>{ageMs === null ? 'None has succeeded yet' : `Last good backup: ${formatElapsed(ageMs)} ago`}</p>
      {lastError && <p class="warning">{lastError.message}</p>}
    </section>
  );
}
