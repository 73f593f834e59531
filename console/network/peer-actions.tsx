import type { VNode } from 'preact';
import { useState } from 'preact/hooks';
import type { BucketComparison } from '../../src/contract/schemas/status.ts';
import type { Fault } from '../../src/contract/demo-fault.ts';
import type { ClusterPeer, DemoPeer } from '../../src/contract/schemas/diagnostics.ts';
import { ErrorMessage, Pending, useAction } from '../base/use-action.tsx';
import { ConsoleClient } from '../base/client.ts';
import { CancelButton, Dialog } from '../base/dialog.tsx';
import { Hint } from '../base/hint.tsx';
import { usePoll } from '../base/hooks.ts';
import { describeLastCopies } from '../data/shard-holders.ts';
import type { PageProps } from '../base/route.ts';
import type { CompactionResult } from '../../src/contract/schemas/compaction.ts';
import { describeSizes, listCompactionNotes } from '../../src/reporting/describe-compaction.ts';
import { formatList, pluralize } from '../../src/reporting/format.ts';

const LABELS = { start: 'Start', stop: 'Stop', kill: 'kill -9' };

export function PeerActions({
  peer,
  clusterStatus,
  client,
  permissions: { isAdmin },
  injectFault,
}: PageProps & { readonly peer: ClusterPeer; readonly injectFault: (fault: Fault) => void }): VNode {
  const { id, name, status } = peer;
  const action = useAction();
  const eviction = useAction(`The eviction of ${name}`);
  const [compared, setCompared] = useState<readonly BucketComparison[] | undefined>(undefined);
  const [isEvicting, setEvicting] = useState(false);
  const demoPeer = clusterStatus.demo?.peers.find((candidate) => candidate.name === name);
  const faults = listProcessFaults(demoPeer);
  // Two peers can compare their data only if they are directly connected. If the browser can reach the
  // selected peer, ask that peer to run the comparison against all of its neighbours.
  let directClient: ConsoleClient | undefined;
  if (id === clusterStatus.self) directClient = client;
  else if (demoPeer) directClient = ConsoleClient.at(demoPeer.url);
  const isResponding = status !== null;
  const isNeighbour = status?.links.some((link) => link.peer === clusterStatus.self);
  const canCompare = directClient ? isResponding : isNeighbour;
  const compare = (): Promise<void> => {
    const reply = directClient ? directClient.call('verify', []) : client.call('verify', [], { peer: id });
    return reply.then(setCompared);
  };
  // A peer whose id is unknown is listed under its URL.
  const hasPeerId = id !== peer.url;
  const evict = (): Promise<unknown> => client.call('removePeer', [id], { evict: hasPeerId });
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
        {status && !canCompare && (
          <small>There is no direct link to this peer. Open its console to compare its data.</small>
        )}
        {isAdmin && !status && !demoPeer && (
          <button class="btn small" onClick={() => setEvicting(true)}>
            Evict…
          </button>
        )}
      </div>
      <div role="status">
        {compared && formatComparisons(compared).map((line) => <p key={line}>{line}</p>)}
      </div>
      <ErrorMessage error={eviction.error ?? action.error} />
      {isAdmin && directClient && isResponding && (
        <CompactAction key={id} name={name} client={directClient} />
      )}
      {isEvicting && (
        <Dialog title={`Evict ${name}?`} onClose={() => setEvicting(false)}>
          <EvictionEffects {...{ peer, client, clusterStatus }} />
          <div class="actions">
            <CancelButton label="Keep waiting" />
            <button class="btn main" onClick={() => eviction.run(evict)}>
              Evict
            </button>
          </div>
        </Dialog>
      )}
    </>
  );
}

function CompactAction({ name, client }: { readonly name: string; readonly client: ConsoleClient }): VNode {
  const action = useAction(`The compaction of ${name}`);
  const [isAsking, setAsking] = useState(false);
  const [result, setResult] = useState<CompactionResult | undefined>(undefined);
  const compact = async (): Promise<void> => {
    setResult(undefined);
    setResult(await client.call('compact', []));
  };
  const lines = result ? [`Compacted: ${describeSizes(result)}`, ...listCompactionNotes(result)] : [];
  return (
    <>
      <div class="actions">
        <button class="btn small" disabled={action.isBusy} onClick={() => setAsking(true)}>
          {action.isBusy ? 'Compacting…' : 'Compact…'}
        </button>
      </div>
      <div aria-live="polite">
        {lines.map((line) => (
          <p key={line}>{line}</p>
        ))}
      </div>
      <ErrorMessage error={action.error} />
      {isAsking && (
        <Dialog title={`Compact ${name}?`} onClose={() => setAsking(false)}>
          <p class="soft">
            {name} rewrites its files without deleted, replaced and expired values, and deletes its folder{' '}
            <code>damaged</code>. It keeps serving meanwhile.
          </p>
          <div class="actions">
            <CancelButton />
            <button class="btn main" onClick={() => action.run(compact)}>
              Compact
            </button>
          </div>
        </Dialog>
      )}
    </>
  );
}

function listProcessFaults(demoPeer: DemoPeer | undefined): (keyof typeof LABELS)[] {
  if (!demoPeer) return [];
  return demoPeer.state === 'running' ? ['stop', 'kill'] : ['start'];
}

function EvictionEffects({
  peer: { id, name },
  client,
  clusterStatus: { placement = {} },
}: Pick<PageProps, 'client' | 'clusterStatus'> & { readonly peer: ClusterPeer }): VNode {
  const load = async (): Promise<string[]> => {
    const buckets = await Promise.all(
      Object.keys(placement).map((bucket) => client.call('showBucket', [bucket])),
    );
    return describeLastCopies(buckets, id);
  };
  const { value: lastCopies, error } = usePoll(load, Infinity, [client]);
  return (
    <>
      <p class="soft">
        Tombstone collection will no longer wait for {name}. All peers will reject it until it is added again
        with addPeer. In a secure cluster, its key is revoked. If that key was stolen and is older than this
        peer, it can undo the eviction: rebuild the cluster with new keys.
      </p>
      {!lastCopies && <Pending error={error} />}
      {lastCopies?.length === 0 && <p class="soft">No bucket or shard has its only copy at {name}.</p>}
      {lastCopies && lastCopies.length > 0 && (
        <p class="problem">
          <b>
            The eviction loses data: {name} has the only copy of {formatList(lastCopies, Infinity)}.
          </b>{' '}
          <Hint text="Their reads and writes fail until you run `rumeur <config> bucket update <bucket> --recover`. Only a backup can bring the data back." />
        </p>
      )}
    </>
  );
}

function formatComparisons(all: readonly BucketComparison[]): string[] {
  if (all.length === 0) return ['This peer has no links, so there is nothing to compare with.'];
  const unequal = all.filter(({ result }) => result !== 'equal');
  if (unequal.length === 0) {
    const peers = new Set(all.map(({ name, peer }) => name ?? peer));
    const buckets = new Set(all.map(({ bucket }) => bucket));
    return [
      `Identical to ${formatList([...peers])}, entry by entry, in ${pluralize(buckets.size, 'bucket')}.`,
    ];
  }
  return unequal.map(({ bucket, name, peer, result, reason, examples }) => {
    const detail = reason ?? formatList(examples.map(({ key }) => key));
    const outcome = result === 'lagging' ? 'identical except for writes in transit' : `${result}: ${detail}`;
    return `${bucket} with ${name ?? peer}: ${outcome}`;
  });
}
