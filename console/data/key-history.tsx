import type { VNode } from 'preact';
import type { ReplacedWrite } from '../../src/contract/schemas/kv-replies.ts';
import { formatWriteId } from '../network/use-selected-write.ts';
import { formatExactTime } from '../base/format-time.ts';
import { href } from '../base/route.ts';
import { formatDuration } from '../../src/reporting/format.ts';
import { formatPreview, type KeyState, type KeyWrite, formatWriter } from './key-state.ts';

const MAX_HISTORY_ROWS = 12;
/** The length of the preview that a peer returns for a superseded value. */
const PREVIEW_BYTES = 200;
const ARRIVAL_LABELS = { push: '', delta: ' by anti-entropy', repair: ' by repair' };

/** Lists the writes to a key that this peer has a record of, most recently received first. */
export function KeyHistory({ keyState }: { readonly keyState: KeyState }): VNode | null {
  const { policy, writes, replaced, values, more } = keyState;
  const steps = [...writes, ...replaced.map(toKeyWrite)].sort(compareNewestFirst);
  const currentClass = policy === 'siblings' && values.length > 1 ? 'sibling' : 'current';
  if (steps.length === 0) return null;
  return (
    <section class="history">
      <h3>History</h3>
      <ol>
        {steps.slice(0, MAX_HISTORY_ROWS).map((step) => {
          const { version, received, time, ttlMs, ephemeral } = step;
          const at = received?.at ?? time;
          return (
            <li key={version} class={values.includes(step) ? currentClass : undefined}>
              <small>{at !== null && formatExactTime(at)}</small>
              <div>
                <code>{formatContent(step)}</code>
                <small>
                  {formatArrival(step)}.{ttlMs === 0 && ' Expired.'}
                  {ephemeral &&
                    ` Ephemeral, hosted by ${ephemeral.host.name ?? 'an unknown peer'}: ${ephemeral.state}.`}
                  {!writes.includes(step) && ' Superseded.'}{' '}
                  {policy !== 'leader' && (
                    <a
                      class="link"
                      href={href(['network'], { write: formatWriteId({ ...keyState, version }) })}
                    >
                      Trace
                    </a>
                  )}
                </small>
              </div>
            </li>
          );
        })}
      </ol>
      {(more || steps.length > MAX_HISTORY_ROWS) && (
        <small>Only the latest writes{more && ' of the first members'} are shown.</small>
      )}
    </section>
  );
}

const getArrivalTime = ({ received }: KeyWrite): number => received?.at ?? 0;

function compareNewestFirst(a: KeyWrite, b: KeyWrite): number {
  const byArrival = getArrivalTime(b) - getArrivalTime(a);
  if (byArrival !== 0) return byArrival;
  return a.timestamp < b.timestamp ? 1 : -1;
}

function formatContent(write: KeyWrite): string {
  if (write.member === undefined) return formatPreview(write);
  const sign = write.deleted ? '−' : '+';
  return `${sign} ${write.member}`;
}

function toKeyWrite({ preview, bytes, ...write }: ReplacedWrite): KeyWrite {
  if (preview === null) return { ...write, deleted: true };
  // Binary values are stored with a leading space.
  if (preview.startsWith(' ')) return { ...write, value: '(bytes)' };
  if (preview === '') return { ...write, value: '(no longer kept)' };
  return { ...write, value: bytes > PREVIEW_BYTES ? `${preview}…` : preview };
}

function formatArrival(write: KeyWrite): string {
  const { received, time } = write;
  const written = `Written by ${formatWriter(write)}`;
  if (received?.via === 'committed') return 'Committed by the voters';
  if (!received || received.via === 'written') return written;
  const isFromWriter = received.peer?.id === write.peer?.id;
  const sender = received.peer?.name ?? 'another peer';
  const source = isFromWriter ? '' : ` from ${sender}`;
  const later = time !== null && received.at >= time ? ` ${formatDuration(received.at - time)} later` : '';
  return `${written}, received${later}${source}${ARRIVAL_LABELS[received.via]}`;
}
