import type { VNode } from 'preact';
import { useState } from 'preact/hooks';
import type { ClusterStatus, Propagation, WriteId } from '../../src/contract/schemas/diagnostics.ts';
import type { PageProps } from '../base/route.ts';
import { formatDuration, formatNumber, escapeKey } from '../../src/reporting/format.ts';
import { countHolders } from '../../src/reporting/health/bucket-checks.ts';
import { getNamesById } from '../../src/reporting/health/peer-conditions.ts';
import { useOutcome } from './use-outcome.ts';
import { formatWriteId, selectWrite } from './use-selected-write.ts';
import { WriteForm } from './write-form.tsx';

const MAX_LISTED_WRITES = 4;

interface Props extends PageProps {
  readonly selected: WriteId | undefined;
  readonly onWritten: (write: WriteId) => void;
}

/** A peer that does not respond may have received the write earlier. */
function formatSpread({ bucket, replicas }: Propagation, clusterStatus: ClusterStatus): string {
  const holders = countHolders(clusterStatus, bucket);
  const mayBeMore = replicas < holders && clusterStatus.peers.some(({ status }) => !status);
  return `${replicas}${mayBeMore ? '+' : ''} of ${holders}`;
}

export function RecentWrites(props: Props): VNode {
  const { clusterStatus, route } = props;
  const pinned = route.query['write'];
  // If the list changes quickly, freeze it while the pointer is over it, so that the user can click a row.
  const [frozen, setFrozen] = useState<readonly Propagation[] | undefined>(undefined);
  const freeze = () => setFrozen(frozen ?? clusterStatus.writes);
  const release = () => setFrozen(undefined);
  const isBusy = clusterStatus.writesPerSecond >= 2;
  const listed = frozen && isBusy ? frozen : clusterStatus.writes;
  const writes = listed.slice(0, MAX_LISTED_WRITES);
  return (
    <section aria-label="Writes">
      <h2>
        Writes{' '}
        <span>
          {isBusy && `${formatNumber(Math.round(clusterStatus.writesPerSecond))} per second at this peer`}
        </span>
      </h2>
      <WriteForm {...props} />
      <ul onPointerEnter={freeze} onPointerLeave={release} onFocusIn={freeze} onFocusOut={release}>
        {writes.map((write) => (
          <li key={formatWriteId(write)}>
            <WriteRow {...props} write={write} isBusy={isBusy} />
          </li>
        ))}
      </ul>
      {pinned !== undefined && (
        <button class="row link" onClick={() => selectWrite(undefined)}>
          Follow new writes
        </button>
      )}
    </section>
  );
}

function WriteRow(props: Props & { readonly write: Propagation; readonly isBusy: boolean }): VNode {
  const { clusterStatus, selected, write, isBusy } = props;
  // The rows of a busy cluster change too quickly to be looked up.
  const outcome = useOutcome(props, isBusy ? undefined : write);
  const writer = getNamesById(clusterStatus).get(write.by ?? '');
  return (
    <button
      class="row"
      aria-pressed={selected !== undefined && formatWriteId(selected) === formatWriteId(write)}
      onClick={() => selectWrite(formatWriteId(write))}
    >
      <code class={outcome && outcome.verdict !== 'merged' ? 'superseded' : undefined}>
        {escapeKey(write.key ?? write.version)}
      </code>
      <small>{writer}</small>
      {outcome?.verdict === 'lost' ? (
        <span class="conflict">lost a conflict</span>
      ) : (
        <span class="soft">
          {formatSpread(write, clusterStatus)}
          {write.ms !== null && write.replicas > 1 && ` · ${formatDuration(write.ms)}`}
        </span>
      )}
    </button>
  );
}
