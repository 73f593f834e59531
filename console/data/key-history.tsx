import type { VNode } from 'preact';
import { formatWriteId } from '../network/use-selected-write.ts';
import { formatExactTime } from '../base/format-time.ts';
import { href } from '../base/route.ts';
import { formatDuration } from '../../src/reporting/format.ts';
import { explainOutcome, listHistory, type Outcome } from './conflicts.ts';
import { formatPreview, type KeyState, type KeyWrite, formatWriter } from './key-state.ts';

const MAX_HISTORY_ROWS = 12;
const ARRIVAL_LABELS = { push: '', delta: ' by anti-entropy', repair: ' by repair' };

/** Lists the writes to a key that this peer has a record of, the last written first. */
export function KeyHistory({ keyState }: { readonly keyState: KeyState }): VNode | null {
  const { key, policy, replaced, values, more } = keyState;
  const steps = listHistory(keyState).reverse();
  const currentClass = policy === 'siblings' && values.length > 1 ? 'sibling' : 'current';
  if (steps.length === 0) return null;
  return (
    <section class="history">
      <h3>History at this peer</h3>
      <ol>
        {steps.slice(0, MAX_HISTORY_ROWS).map((step) => {
          const { version, received, time, ttlMs, ephemeral } = step;
          // The writes of a leader bucket have no time.
          const at = time ?? received?.at;
          const isReplaced = replaced.some((write) => write.version === version);
          return (
            <li key={version} class={values.includes(step) ? currentClass : undefined}>
              <small>
                {at !== undefined && `${time === null ? 'Committed' : 'Written'} ${formatExactTime(at)}`}
              </small>
              <div>
                <code>{formatContent(step)}</code>
                <small>
                  {formatArrival(step)}.{ttlMs === 0 && ' Expired.'}
                  {ephemeral &&
                    ` Ephemeral, hosted by ${ephemeral.host.name ?? 'an unknown peer'}: ${ephemeral.state}.`}{' '}
                  {policy !== 'leader' && (
                    <a
                      class="link"
                      href={href(['network'], { write: formatWriteId({ ...keyState, version }), key })}
                    >
                      Trace
                    </a>
                  )}
                </small>
                {isReplaced && <Fate outcome={explainOutcome(keyState, step)} />}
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

const Fate = ({ outcome: { verdict, sentence } }: { readonly outcome: Outcome }): VNode => (
  <small class={verdict === 'lost' ? 'conflict' : undefined}>{sentence}</small>
);

function formatContent(write: KeyWrite): string {
  if (write.member === undefined) return formatPreview(write);
  const sign = write.deleted ? '−' : '+';
  return `${sign} ${write.member}`;
}

function formatArrival(write: KeyWrite): string {
  const { received, time } = write;
  const written = `By ${formatWriter(write)}`;
  if (received?.via === 'committed') return 'By the voters';
  if (!received || received.via === 'written') return written;
  const isFromWriter = received.peer?.id === write.peer?.id;
  const sender = received.peer?.name ?? 'another peer';
  const source = isFromWriter ? '' : ` from ${sender}`;
  const later = time !== null && received.at >= time ? ` ${formatDuration(received.at - time)} later` : '';
  return `${written}, received${later}${source}${ARRIVAL_LABELS[received.via]}`;
}
