/* The controls that create, show, update and delete a bucket. */
import type { VNode } from 'preact';
import { useState } from 'preact/hooks';
import type { BucketDetails, BucketHolder } from '../../src/contract/schemas/buckets.ts';
import { SECOND_MS } from '../../src/model/base/time-units.ts';
import { POLICIES } from '../../src/model/policies/policy.ts';
import { toQualifiedName } from '../../src/model/placement/stored-names.ts';
import type { ConsoleClient } from '../base/client.ts';
import { CancelButton, Dialog } from '../base/dialog.tsx';
import { formatNumber, formatSize } from '../../src/reporting/format.ts';
import { usePoll } from '../base/hooks.ts';
import { describePlacement, listHolderRows } from '../../src/reporting/describe-placement.ts';
import { POLICY_DESCRIPTIONS } from '../../src/reporting/policy-descriptions.ts';
import { href, type PageProps } from '../base/route.ts';
import { Hint } from '../base/hint.tsx';
import { ErrorMessage, NotAllowed, Pending, useAction } from '../base/use-action.tsx';
import { hasMetadata } from './key-state.ts';
import { Form, TTL_SECONDS, VERBATIM } from './form.tsx';
import { REFRESH_INTERVAL_MS } from './route-state.ts';
import type { BucketPolicy } from '../../src/contract/types/bucket-policy.ts';

type Fields = Partial<Record<string, string>>;

interface Props {
  readonly client: ConsoleClient;
  readonly details: BucketDetails;
}

/** Converts the placement fields to options. An empty field is omitted. */
function parsePlacement({ on = '', shards, replicas }: Fields): { on?: string[] } {
  const selectors = on.split(/\s+/).filter(Boolean);
  return {
    ...(selectors.length > 0 && { on: selectors }),
    ...(shards && { shards: Number(shards) }),
    ...(replicas && { replicas: Number(replicas) }),
  };
}

const SelectorsField = ({ on = [] }: { readonly on?: readonly string[] }): VNode => (
  <label>
    Peers with any of these labels
    <input name="on" defaultValue={on.join(' ')} placeholder="shop=lyon role=hq" {...VERBATIM} />
    <small>Leave it empty to select every peer.</small>
  </label>
);

const TtlField = ({ ttlMs }: Pick<BucketDetails, 'ttlMs'>): VNode => (
  <label>
    Default TTL in seconds
    <input
      name="ttl"
      {...TTL_SECONDS}
      min={0.001}
      step="any"
      placeholder="none"
      defaultValue={ttlMs && ttlMs / SECOND_MS}
    />
    <small>It applies to the later writes that have no TTL.</small>
  </label>
);

const canExpire = (policy: string): boolean => hasMetadata(policy) || policy === 'counter';

const parseTtl = ({ ttl }: Fields): number | 'never' => (ttl ? Math.round(SECOND_MS * Number(ttl)) : 'never');

const PolicyField = (): VNode => (
  <fieldset class="choices policies">
    <legend>Policy</legend>
    {POLICIES.map((policy) => (
      <label key={policy}>
        <input type="radio" name="policy" value={policy} defaultChecked={policy === 'lww'} />
        <span>
          <b>{POLICY_DESCRIPTIONS[policy].name}</b> <code>{policy}</code>
        </span>
        <small>{POLICY_DESCRIPTIONS[policy].sentence}</small>
      </label>
    ))}
  </fieldset>
);

export function CreateBucket({ client }: Pick<Props, 'client'>): VNode {
  const { run, isBusy, error } = useAction('The creation of a bucket');
  const create = ({ name = '', policy, ...fields }: Fields): void =>
    run(async () => {
      await client.call('createBucket', [name], {
        policy: policy as BucketPolicy,
        ...parsePlacement(fields),
        ...(fields['ttl'] && { ttlMs: parseTtl(fields) }),
      });
      location.assign(href(['data', name], { view: 'placement' }));
    });
  return (
    <Form class="bucket-admin" onSend={create}>
      <label>
        Name
        <input name="name" required {...VERBATIM} />
      </label>
      <PolicyField />
      <SelectorsField />
      <label>
        Shards
        <input name="shards" type="number" min={1} placeholder="not sharded" />
      </label>
      <label>
        Replicas of each shard
        <input name="replicas" type="number" min={1} placeholder="2" />
      </label>
      <TtlField />
      <small>
        The policy and the number of shards cannot be changed later. The peers choose the voters of a leader
        bucket.
      </small>
      <button class="btn main" disabled={isBusy}>
        Create bucket
      </button>
      <ErrorMessage error={error} />
    </Form>
  );
}

export function BucketPlacement({
  client,
  clusterStatus,
  permissions: { isAdmin },
  bucket,
}: PageProps & { readonly bucket: string }): VNode {
  const load = (): Promise<BucketDetails> => client.call('showBucket', [bucket]);
  const { value: details, error } = usePoll(load, REFRESH_INTERVAL_MS, [client]);
  if (!details || error) return <Pending error={error} />;
  return (
    <section class="bucket-admin" aria-label="Placement of the bucket">
      <p>
        <b>{details.name}</b>: {describePlacement(details)}
      </p>
      <small>
        Its full name is <code>{toQualifiedName(details)}</code>. The id after the @ distinguishes it from any
        other bucket that is created with the same name.
      </small>
      {details.warnings.map(({ message, hint }) => (
        <p key={message} class="problem">
          <Hint text={`${message}: ${hint}`} />
        </p>
      ))}
      <Progress details={details} />
      <Holders details={details} />
      {details.shards !== null && (
        <Shards details={details} sizes={clusterStatus.placement?.[bucket]?.shardSizes ?? []} />
      )}
      {isAdmin ? <BucketChanges client={client} details={details} /> : <NotAllowed to="change buckets" />}
    </section>
  );
}

function BucketChanges({ client, details }: Props): VNode {
  return (
    <>
      {canExpire(details.policy) && (
        <UpdateTtl key={`${details.id} ${details.ttlMs}`} client={client} details={details} />
      )}
      {details.revision === 0 ? (
        <small>Config files declare this bucket. To move or remove it, edit them.</small>
      ) : (
        <>
          <UpdateBucket key={`${details.id} ${details.revision}`} client={client} details={details} />
          <DeleteBucket key={details.id} client={client} details={details} />
        </>
      )}
    </>
  );
}

function Progress({ details }: Pick<Props, 'details'>): VNode | null {
  const assigned = details.placement.flatMap(({ holders }) => holders.filter((holder) => holder.assigned));
  const complete = assigned.filter(({ state }) => state === 'serving').length;
  return complete === assigned.length ? null : (
    <label>
      Moving: {complete} of {assigned.length} copies are complete
      <progress value={complete} max={assigned.length} />
    </label>
  );
}

const Holders = ({ details }: Pick<Props, 'details'>): VNode => (
  <table>
    <thead>
      <tr>
        <th>Holder</th>
        <th>Zone</th>
        <th>State</th>
        {details.shards !== null && <th>Shards held</th>}
      </tr>
    </thead>
    <tbody>
      {listHolderRows(details).map(({ name, zone, state, shards }) => (
        <tr key={`${name} ${state}`}>
          <td>{name}</td>
          <td>{zone ?? '-'}</td>
          <td>{state}</td>
          {details.shards !== null && <td>{shards.length}</td>}
        </tr>
      ))}
    </tbody>
  </table>
);

interface ShardsProps extends Pick<Props, 'details'> {
  /** Lacks the shards of which no holder responded. */
  readonly sizes: readonly { readonly shard: number; readonly keys: number; readonly bytes: number }[];
}

function formatHolder({ id, name, state, reachable }: BucketHolder): string {
  const condition = reachable ? state : 'unreachable';
  const label = name ?? id;
  return condition === 'serving' ? label : `${label} (${condition})`;
}

const Shards = ({ details, sizes }: ShardsProps): VNode => (
  // A long table scrolls, so it must be reachable by keyboard.
  <section class="shards" aria-label="Shards" tabIndex={0}>
    <table>
      <thead>
        <tr>
          <th>Shard</th>
          <th>{details.policy === 'set' ? 'Members' : 'Keys'}</th>
          <th>Size</th>
          <th>Holders</th>
        </tr>
      </thead>
      <tbody>
        {details.placement.map(({ shard, holders }) => {
          const size = sizes.find((candidate) => candidate.shard === shard);
          return (
            <tr key={shard}>
              <td>{shard}</td>
              <td>{size ? formatNumber(size.keys) : 'unknown'}</td>
              <td>{size ? formatSize(size.bytes) : 'unknown'}</td>
              <td>{holders.map(formatHolder).join(', ')}</td>
            </tr>
          );
        })}
      </tbody>
    </table>
  </section>
);

function UpdateBucket({ client, details }: Props): VNode {
  const { run, isBusy, error } = useAction(`The update of ${details.name}`);
  const update = (fields: Fields): void => {
    const options = parsePlacement(fields);
    const change = options.on ? options : { ...options, everywhere: true };
    run(() => client.call('updateBucket', [toQualifiedName(details)], change));
  };
  return (
    <Form class="bucket-admin" onSend={update}>
      <SelectorsField on={details.on} />
      {details.replicas !== null && (
        <label>
          Replicas of each shard
          <input name="replicas" type="number" min={1} defaultValue={details.replicas} />
        </label>
      )}
      <button class="btn" disabled={isBusy}>
        Update placement
      </button>
      <ErrorMessage error={error} />
    </Form>
  );
}

function UpdateTtl({ client, details }: Props): VNode {
  const { run, isBusy, error } = useAction(`The update of ${details.name}`);
  const update = (fields: Fields): void =>
    run(() => client.call('updateBucket', [toQualifiedName(details)], { ttlMs: parseTtl(fields) }));
  return (
    <Form class="bucket-admin" onSend={update}>
      <TtlField {...details} />
      <button class="btn" disabled={isBusy}>
        Update default TTL
      </button>
      <ErrorMessage error={error} />
    </Form>
  );
}

/** Deletes by qualified name, so that it never deletes a later bucket with the same name. */
function DeleteBucket({ client, details }: Props): VNode {
  const { run, error } = useAction(`The deletion of ${details.name}`);
  const [isConfirming, setConfirming] = useState(false);
  const [typed, setTyped] = useState('');
  const openDialog = (): void => {
    setTyped('');
    setConfirming(true);
  };
  const remove = async (): Promise<void> => {
    await client.call('deleteBucket', [toQualifiedName(details)]);
    location.assign(href(['data']));
  };
  return (
    <>
      <button class="btn" onClick={openDialog}>
        Delete bucket…
      </button>
      <ErrorMessage error={error} />
      {isConfirming && (
        <Dialog title={`Delete ${toQualifiedName(details)}?`} onClose={() => setConfirming(false)}>
          <p class="soft">Every peer erases the data permanently. Only a backup can bring it back.</p>
          <label>
            Type {details.name} to confirm
            <input
              value={typed}
              onInput={({ currentTarget }) => setTyped(currentTarget.value)}
              {...VERBATIM}
            />
          </label>
          <div class="actions">
            <CancelButton />
            <button class="btn main" disabled={typed !== details.name} onClick={() => run(remove)}>
              Delete on all peers
            </button>
          </div>
        </Dialog>
      )}
    </>
  );
}
