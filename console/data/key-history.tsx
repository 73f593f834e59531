import type { VNode } from 'preact';
import type { ReplacedWrite } from '../../src/contract/schemas/data.js';
import { href } from '../base/route.js';
import { formatDuration } from '../base/format.js';
import { formatPreview, formatTime, type KeyState, type KeyWrite, formatWriter } from './key-state.js';

const MAX_HISTORY_ROWS = 12;
/** So much a peer tells of a value that was replaced. */
const PREVIEW_BYTES = 200;
const ARRIVAL_LABELS = { push: '', delta: ' in catching up', repair: ' in a repair' };

/** The writes that this peer knows of a key, the last to come first. */
export function KeyHistory({ keyState }: { readonly keyState: KeyState }): VNode | null {
  const { bucket, policy, writes, replaced, values, more } = keyState;
  const steps = [...writes, ...replaced.map(asWrite)].sort(
    (a, b) => (b.received?.at ?? 0) - (a.received?.at ?? 0) || (a.timestamp < b.timestamp ? 1 : -1),
  );
  const standing = policy === 'siblings' && values.length > 1 ? 'undecided' : 'stands';
  if (steps.length === 0) return null;
  return (
    <section class="story">
      <h3>How it came to be</h3>
      <ol>
        {steps.slice(0, MAX_HISTORY_ROWS).map((step) => {
          const { version, member, deleted, received, time, ttlMs } = step;
          const at = received?.at ?? time;
          return (
            <li key={version} class={values.includes(step) ? standing : undefined}>
              <small>{at !== null && formatTime(at)}</small>
              <div>
                <code>{member === undefined ? formatPreview(step) : `${deleted ? '−' : '+'} ${member}`}</code>
                <small>
                  {formatArrival(step)}.{ttlMs === 0 && ' It has ended.'}
                  {!writes.includes(step) && ' Replaced since.'}{' '}
                  {policy !== 'leader' && (
                    <a class="link" href={href(['network'], { write: `${bucket}.${version}` })}>
                      Its way
                    </a>
                  )}
                </small>
              </div>
            </li>
          );
        })}
      </ol>
      {(more || steps.length > MAX_HISTORY_ROWS) && (
        <small>The last writes{more && ' of its first members'} only.</small>
      )}
    </section>
  );
}

function asWrite({ preview, bytes, ...write }: ReplacedWrite): KeyWrite {
  if (preview === null) return { ...write, deleted: true };
  // So bytes are stored.
  if (preview.startsWith(' ')) return { ...write, value: '(bytes)' };
  return {
    ...write,
    value: preview === '' ? '(no longer kept)' : preview + (bytes > PREVIEW_BYTES ? '…' : ''),
  };
}

function formatArrival(write: KeyWrite): string {
  const { received, time } = write;
  const written = `Written at ${formatWriter(write)}`;
  if (received?.via === 'committed') return 'Committed by the voters';
  if (!received || received.via === 'written') return written;
  const over = received.peer?.id === write.peer?.id ? '' : ` from ${received.peer?.name ?? 'another peer'}`;
  const later = time !== null && received.at >= time ? ` ${formatDuration(received.at - time)} later` : '';
  return `${written}, came here${later}${over}${ARRIVAL_LABELS[received.via]}`;
}
