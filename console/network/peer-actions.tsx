import type { VNode } from 'preact';
import { useState } from 'preact/hooks';
import type { BucketComparison } from '../../src/contract/schemas/status.js';
import type { Fault } from '../../src/contract/fault.js';
import type { ClusterPeer } from '../../src/contract/schemas/diagnostics.js';
import { ErrorMessage, useAction } from '../base/use-action.js';
import { Client } from '../base/client.js';
import { Dialog } from '../base/dialog.js';
import type { PageProps } from '../base/route.js';
import { formatList, pluralize } from '../base/format.js';

const LABELS = { start: 'Start', stop: 'Stop', kill: 'kill -9' };

export function PeerActions({
  peer,
  clusterStatus,
  client,
  injectFault,
}: PageProps & { readonly peer: ClusterPeer; readonly injectFault: (fault: Fault) => void }): VNode {
  const { id, name, status } = peer;
  const action = useAction();
  const [compared, setCompared] = useState<readonly BucketComparison[] | undefined>(undefined);
  const [isEvicting, setEvicting] = useState(false);
  const demoPeer = clusterStatus.demo?.peers.find((one) => one.name === name);
  const faults = !demoPeer
    ? []
    : demoPeer.state === 'running'
      ? (['stop', 'kill'] as const)
      : (['start'] as const);
  // Data are compared over a link. Where the page can talk to the peer itself, over all of its links.
  const itself = id === clusterStatus.self ? client : demoPeer && Client.at(demoPeer.url);
  const canCompare = status && (itself ?? status.links.some((link) => link.peer === clusterStatus.self));
  const compare = async (): Promise<void> =>
    setCompared(await (itself ?? client).call<BucketComparison[]>('verify', itself ? {} : { peer: id }));
  return (
    <>
      <div class="actions">
        {faults.map((fault, i) => (
          <button key={i} class="btn small" onClick={() => injectFault({ do: fault, peer: name })}>
            {LABELS[fault]}
          </button>
        ))}
        {canCompare && (
          <button class="btn small" onClick={() => action.run(compare)}>
            {action.isBusy ? 'Comparing…' : 'Compare data'}
          </button>
        )}
        {status && !canCompare && <small>No link to it from here: its own console compares its data.</small>}
        {!status && !demoPeer && (
          <button class="btn small" onClick={() => setEvicting(true)}>
            It will not come back…
          </button>
        )}
      </div>
      <div role="status">
        {compared && formatComparisons(compared).map((line) => <p key={line}>{line}</p>)}
      </div>
      <ErrorMessage error={action.error} />
      {isEvicting && (
        <Dialog title={`Evict ${name}?`} onClose={() => setEvicting(false)}>
          <p class="soft">
            Deleted keys are remembered until every peer has heard of it: they will no longer wait for {name}.
            No peer lets it in again until somebody adds it with addPeer; in a secure cluster its key never
            comes back.
          </p>
          <div class="actions">
            <button class="btn">Keep waiting</button>
            <button
              class="btn main"
              onClick={() => action.run(() => client.call('removePeer', id, { evict: id !== peer.url }))}
            >
              Evict
            </button>
          </div>
        </Dialog>
      )}
    </>
  );
}

function formatComparisons(all: readonly BucketComparison[]): string[] {
  if (all.length === 0) return ['It has no link: there is nobody to compare with.'];
  const odd = all.filter(({ result }) => result !== 'equal');
  const peerNames = formatList([...new Set(all.map(({ name, peer }) => name ?? peer))]);
  if (odd.length === 0)
    return [
      `Equal with ${peerNames}, entry by entry, in ${pluralize(new Set(all.map(({ bucket }) => bucket)).size, 'bucket')}.`,
    ];
  return odd.map(({ bucket, name, peer, result, reason, examples }) => {
    const what =
      result === 'lagging'
        ? 'equal but for writes on their way'
        : `${result}: ${reason ?? formatList(examples.map(({ key }) => key))}`;
    return `${bucket} with ${name ?? peer}: ${what}`;
  });
}
